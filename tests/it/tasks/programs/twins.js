// What the twins of `twins.rs` do between their pieces of code. TWIN is a name that each has for itself.
var deeds = 0;
var deed = async (kind) => {
  const name = `${kind}-${TWIN}-${deeds++}`;
  const reply = await fetch(`${input}/${kind}/${name}`, { method: "POST" });
  return await reply.text() === name;
};
var counting = (async function* () {
  for (let n = 0; ; n++) yield [n, await deed("keyed"), await sleep(120)];
})();
var reading = new ReadableStream(
  { pull: async (stream) => stream.enqueue(await deed("keyed") && deeds) },
  { highWaterMark: 0 },
).getReader();
var waits = [
  () => sleep(150),
  () => new Promise((done) => setTimeout(done, 150, "timer")),
  () => Promise.race([sleep("1d"), deed("keyed"), signal("never")]),
  () => Promise.all([deed("keyed"), sleep(20), deed("keyed")]),
  () => counting.next(),
  () => reading.read(),
  () => signal("next"),
  () => signal("late", { timeout: 120 }).catch((error) => error.name),
  // Whether it was done may be unknown; the host counts.
  () => deed("reject").then(() => {}, () => {}),
];
