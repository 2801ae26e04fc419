// Signs requests: with the node's key, of which it has placeholders, and with one of its own.
const { env } = process;
const keys = [
  { accessKeyId: env.AWS_ACCESS_KEY_ID, secretAccessKey: env.AWS_SECRET_ACCESS_KEY },
  { accessKeyId: "id-of-code", secretAccessKey: "secret-of-code" },
];
const signers = [];
for (const key of keys) {
  const request = sdk.sign({
    host: new URL(input).host, path: "/aws/queue?b=2&a=1", service: "sqs", region: "eu-central-1",
    headers: { "Content-Type": "application/x-www-form-urlencoded; charset=utf-8" },
    body: "Action=SendMessage&MessageBody=grün",
  }, key);
  const response = await fetch(`http://${request.host}${request.path}`, request);
  signers.push(await response.text());
}
// The server names the key whose signature it has verified, and the node redacts its own in the response.
if (`${signers}` !== `${env.AWS_ACCESS_KEY_ID},id-of-code`) throw new Error(`signed by ${signers}`);
