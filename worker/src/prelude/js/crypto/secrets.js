// The secrets whose placeholders must not take the place of their values in cryptography. The rules are in
// `node/internal/crypto/secrets.js`, which is loaded only in a heap that has had a secret.

const { ObjectCreate, ReflectApply } = internal.primordials;
const { cryptography } = host;

/** A variable may hold a placeholder after its secret is gone. @type {Prelude.Secrets["known"]} */
const known = ObjectCreate(null);

internal.secrets = undefined;

internal.setSecrets = (announced) => {
  /** @type {{ [name: string]: string }} */
  const variables = ObjectCreate(null);
  for (let i = 0; announced !== undefined && i < announced.length; i++) {
    const { name, prefix, placeholder, sign } = announced[i];
    known[placeholder] = announced[i];
    if (sign === "hmac") variables[name] = prefix + placeholder;
  }
  if (announced !== undefined || internal.secrets !== undefined) internal.secrets = { known, announced };
  return variables;
};

internal.secretRules = () =>
  internal.secrets === undefined ? undefined : internal.modules.requireBuiltin("internal:crypto/secrets");

// Every later file gets this function.
host.cryptography = (...args) => internal.secretRules()?.intercept(args) ?? ReflectApply(cryptography, undefined, args);
