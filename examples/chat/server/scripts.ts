// The code that the scripted model sends. It runs in the session, like a real model's.

export const chart = (
  path: string,
) => String.raw`const lines = require("fs").readFileSync(${JSON.stringify(path)}, "utf8").trim().split(/[\r\n]+/).slice(1);
if (lines.length === 0) throw new Error("The file has no rows. Add some below its header.");
const sums = new Map();
for (const line of lines) {
  const [, quoted, plain, amount] = line.match(/^(?:"((?:[^"]|"")*)"|([^",;]*)),(?:.*,)? *(\d+(?:\.\d+)?) *$/) ?? [];
  if (!amount) throw new Error("Expected a name first and an amount such as 12.50 last, but got: " + line);
  const name = plain ?? quoted.replaceAll('""', '"');
  sums.set(name, (sums.get(name) ?? 0) + Math.round(amount * 100));
}
const unpaid = [...sums].map(([supplier, cents]) => ({ supplier, amount: cents / 100 })).sort((a, b) => b.amount - a.amount);
${drawBars}`;

const drawBars = `const bars = unpaid.slice(0, 12).map(({ supplier, amount }, row) => {
  const width = (800 * amount) / unpaid[0].amount, y = 30 + row * 64;
  return \`<text x="290" y="\${y + 31}" text-anchor="end">\${supplier.replaceAll("&", "&amp;").replaceAll("<", "&lt;")}</text>
    <rect x="310" y="\${y}" width="\${width}" height="44" rx="6" fill="#4f46e5"/>
    <text x="\${width + 326}" y="\${y + 31}">\${amount.toFixed(2)}</text>\`;
});
\`<svg xmlns="http://www.w3.org/2000/svg" width="1340" height="\${40 + bars.length * 64}" font-family="sans-serif" font-size="26">\${bars.join("")}</svg>\``;

export const byKeyword = {
  pay: `const receipt = await tools.pay(unpaid[0]);
unpaid.shift();
receipt`,
  export: String.raw`const rows = unpaid.map(({ supplier, amount }) => '"' + supplier.replaceAll('"', '""') + '",' + amount + "\n");
new File(["supplier,amount\n", ...rows], "unpaid.csv")`,
  count: `for (let second = 1; second <= 60; second++) {
  console.log("Second", second);
  await new Promise((resolve) => setTimeout(resolve, 1000));
}`,
};
