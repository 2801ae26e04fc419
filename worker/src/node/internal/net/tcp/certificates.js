// Judges the certificate that the node reports after a TLS handshake. The node has checked its chain.

const { Buffer } = require("node:buffer");
const { isIP } = require("internal:net/addresses");

/** The only entry of `tls.rootCertificates`. It is a comment in PEM, and stands for the roots that the node trusts. */
const NODE_ROOTS = "# The root certificates of the node\n";

/**
 * The option `ca` as one text, and whether it includes the node's roots.
 * @param {any} options those of `tls.connect`
 * @returns {{ ca?: string, keeps_roots: boolean }}
 */
const authoritiesOf = (options) => {
  const { ca } = options.secureContext?.options ?? options;
  if (!ca) return { keeps_roots: true };
  const pem = [ca].flat().filter(Boolean).map((item) => Buffer.from(item).toString()).join("\n");
  return { ca: pem, keeps_roots: pem.includes(NODE_ROOTS) };
};

/** @param {any} options those of `tls.connect` */
const rejectsUnauthorized = (options) => (options.rejectUnauthorized ?? internal.process.env.NODE_TLS_REJECT_UNAUTHORIZED !== "0") !== false;

/** @param {Uint8Array} der */
const parseCertificate = (der) => new (require("internal:crypto/x509").X509Certificate)(der);

/** The certificate as `getPeerCertificate` returns it. A login's pretended session has none. @param {Net.TlsSession} session */
const peerCertificate = ({ certificate }) =>
  certificate === "" ? {} : parseCertificate(Buffer.from(certificate, "base64")).toLegacyObject();

/**
 * `tls.checkServerIdentity`.
 * @param {string} hostname
 * @param {{ raw?: Uint8Array, subjectaltname?: string, subject?: { CN?: string } }} certificate
 * @returns {Error | undefined}
 */
const checkServerIdentity = (hostname, certificate) => {
  const name = require("internal:net/tcp/routing").nameOf(`${hostname}`).replace(/\.$/, "");
  if (name.endsWith(".secret.invalid")) return undefined;
  if (certificate.raw !== undefined) {
    const parsed = parseCertificate(certificate.raw);
    if ((isIP(name) === 0 ? parsed.checkHost(name) : parsed.checkIP(name)) !== undefined) return undefined;
  }
  const reason = `Host: ${name}. is not in the cert's altnames: ${certificate.subjectaltname ?? `CN=${certificate.subject?.CN}`}`;
  const error = new Error(`Hostname/IP does not match certificate's altnames: ${reason}`);
  return Object.assign(error, { code: "ERR_TLS_CERT_ALTNAME_INVALID", reason, host: name, cert: certificate });
};

/**
 * Why a server is not the one that the client means, if it is not.
 * @param {Net.TlsSession} session
 * @param {string} hostname
 * @param {typeof checkServerIdentity} checkIdentity
 * @returns {(Error & { code?: string }) | undefined}
 */
const verify = (session, hostname, checkIdentity = checkServerIdentity) => {
  const { certificate, has_other_name: hasOtherName, problem } = session;
  if (problem) {
    const remedy = problem.code === "UNABLE_TO_VERIFY_LEAF_SIGNATURE" ? ", or pass it to the client" : "";
    return Object.assign(new Error(`the certificate of ${hostname} is not accepted: ${problem.message}${remedy}`), { code: problem.code });
  }
  // Unlike the node, Node.js and Python accept a name that is only in the certificate's subject.
  if (certificate === "" || (checkIdentity === checkServerIdentity && !hasOtherName)) return undefined;
  return checkIdentity(hostname, peerCertificate(session));
};

module.exports = { NODE_ROOTS, authoritiesOf, checkServerIdentity, peerCertificate, rejectsUnauthorized, verify };
