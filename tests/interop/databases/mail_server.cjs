// An SMTP server that requires STARTTLS and a login. Its reply to a message has the envelope and the size of the attachment.
const { readFileSync } = require("node:fs");
const { text } = require("node:stream/consumers");
const { SMTPServer } = require("smtp-server");

const [port, certificate, key, password] = process.argv.slice(2);

new SMTPServer({
  cert: readFileSync(certificate),
  key: readFileSync(key),
  disableReverseLookup: true,
  onAuth: (login, _session, done) => (login.password === password ? done(null, { user: login.username }) : done(new Error("wrong password"))),
  async onData(stream, { user, secure, envelope }, done) {
    const message = await text(stream);
    const attachment = Buffer.from(message.match(/filename=.*?\r\n\r\n([^-]*)/s)?.[1] ?? "", "base64");
    done(null, `${user} sent ${attachment.length} bytes to ${envelope.rcptTo[0].address}, TLS ${secure}`);
  },
})
  .on("error", console.error)
  .listen(Number(port), "127.0.0.1");
