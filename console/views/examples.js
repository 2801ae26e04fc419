// The examples that the playground offers. None of them needs the network.

/** @typedef {{ title: string, text: string, code: string, language?: string, session?: string, isTask?: boolean }} Example */

/** @type {Example[]} */
export const EXAMPLES = [
  {
    title: "Return a table",
    text: "The last expression is the result. A list of records becomes a table.",
    code: `const orders = [
  { region: "North", amount: 1240 },
  { region: "South", amount: 860 },
  { region: "North", amount: 410 },
  { region: "West", amount: 1975 },
];
console.log(\`Grouping \${orders.length} orders\`);

const groups = Object.groupBy(orders, (it) => it.region);
Object.entries(groups).map(([region, rows]) => ({
  region,
  orders: rows.length,
  total: rows.reduce((sum, it) => sum + it.amount, 0),
}));`,
  },
  {
    title: "Stream output",
    text: "Top-level await works, and each line appears as it is printed.",
    code: `for (let step = 1; step <= 5; step++) {
  console.log(\`Step \${step} of 5\`);
  await new Promise((resolve) => setTimeout(resolve, 400));
}
({ finished: true, at: new Date() });`,
  },
  {
    title: "Draw a picture",
    text: "A result that is an SVG, PNG or JPEG image is shown as one.",
    code: `const values = [12, 19, 15, 28, 34, 30, 42, 51];
const bars = values.map((value, index) => {
  const [x, height] = [24 + index * 52, value * 3];
  return \`<rect x="\${x}" y="\${180 - height}" width="36" height="\${height}" rx="4"/>\`;
});

\`<svg xmlns="http://www.w3.org/2000/svg" width="448" height="200" fill="#6366f1">\${bars.join("")}</svg>\`;`,
  },
  {
    title: "Keep state in a session",
    text: "Variables and files persist. Run it twice, then open the session's history.",
    session: "demo",
    code: `import { appendFileSync } from "node:fs";

globalThis.visits = (globalThis.visits ?? 0) + 1;
appendFileSync("visits.log", \`\${visits} \${new Date().toISOString()}\\n\`);
({ visits });`,
  },
  {
    title: "Ask a person",
    text: "A task can wait for days without a process. Its question appears in the inbox.",
    isTask: true,
    code: `console.log("Preparing the refund");
const approved = await signal("refund", {
  question: "Refund $42 for order 1017?",
  schema: { type: "boolean" },
  timeout: "7d",
});
approved ? "refunded" : "kept";`,
  },
];

/** Each example needs the package that is its key. */
const PYTHON_EXAMPLES = {
  pandas: {
    title: "Group rows with pandas",
    text: "Python works like a notebook cell. A DataFrame becomes a table.",
    code: `import pandas as pd

orders = pd.DataFrame({
    "region": ["North", "South", "North", "West"],
    "amount": [1240, 860, 410, 1975],
})
orders.groupby("region").amount.agg(["count", "sum"])`,
  },
  matplotlib: {
    title: "Plot with matplotlib",
    text: "A figure is shown as an image.",
    code: `import matplotlib.pyplot as plt

plt.bar(["North", "South", "West"], [1650, 860, 1975])
plt.show()`,
  },
};

/**
 * @param {Me} me
 * @returns {Example[]}
 */
export function pythonExamples({ python }) {
  const usable = Object.entries(PYTHON_EXAMPLES).filter(([name]) => python?.packages.some((entry) => entry.split("==")[0] === name));
  return usable.map(([, example]) => ({ ...example, language: "python" }));
}
