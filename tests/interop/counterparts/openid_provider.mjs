// Runs oidc-provider with its own login pages: openid_provider.mjs FIXTURE ISSUER PORT
// Each start generates a signing key, so a restart is also a key rotation.
import { generateKeyPairSync } from "node:crypto";
import { createServer } from "node:http";
import process from "node:process";

const [fixture, issuer, port] = process.argv.slice(2);
const { default: Provider } = await import(`${fixture}/node_modules/oidc-provider/lib/index.js`);
const provider = new Provider(issuer, {
  jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
  scopes: ["openid", "offline_access", "run"],
  clients: [
    {
      client_id: "mcp-v8",
      client_secret: "made-up-client-secret",
      token_endpoint_auth_method: "client_secret_post",
      grant_types: ["client_credentials"],
      response_types: [],
    },
  ],
  features: {
    clientCredentials: { enabled: true },
    registration: { enabled: true },
    revocation: { enabled: true },
    resourceIndicators: {
      getResourceServerInfo: () => ({ scope: "run", accessTokenFormat: "jwt" }),
    },
  },
});
provider.proxy = true;
provider.on("grant.revoked", () => process.stdout.write("revoked a grant\n"));

const handle = provider.callback();
const prefix = new URL(issuer).pathname;
createServer((request, response) => {
  if (request.url.startsWith(prefix)) {
    handle(Object.assign(request, { originalUrl: request.url, url: request.url.slice(prefix.length) }), response);
  } else {
    response.writeHead(404).end();
  }
}).listen(Number(port), "127.0.0.1");
