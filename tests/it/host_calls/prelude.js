// biome-ignore-all lint/correctness/noUnusedVariables: the code of a case follows, and uses these names

// The start of each case. The node's test sends the addresses of its web server and of a TCP server as `input`.
const [fs, cp, net, tls] = ["fs", "child_process", "net", "tls"].map((name) => require(name));
const { url, port, tcpPort } = input;
// The large value as JSON.
const text = fs.readFileSync("/mnt/data/value.json", "utf8");
const value = () => JSON.parse(text);
const string = () => (text.startsWith('"') ? value() : text);
// As many short and different strings as fit in the text.
const words = () => Array.from({ length: text.length / 8 }, (_, number) => number.toString(36));
const fields = () => Object.fromEntries(words().map((word) => [word, ""]));
const closed = (socket) =>
  new Promise((resolve, reject) => {
    const listen = (socket.on ?? socket.addEventListener).bind(socket);
    listen("close", resolve);
    listen("error", reject);
  });
