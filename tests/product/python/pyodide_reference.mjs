// Runs main.py in unmodified Pyodide: node pyodide_reference.mjs RUNTIME
// It copies tests.zip from the working directory to /workspace, and outcomes.json back.
import { readFileSync, writeFileSync } from "node:fs";

const [runtime] = process.argv.slice(2);
const { loadPyodide } = await import(`${runtime}/pyodide.mjs`);
const pyodide = await loadPyodide({ indexURL: `${runtime}/` });
pyodide.FS.mkdir("/workspace");
pyodide.FS.writeFile("/workspace/tests.zip", readFileSync("tests.zip"));
await pyodide.runPythonAsync(readFileSync("main.py", "utf8"));
writeFileSync("outcomes.json", pyodide.FS.readFile("/workspace/outcomes.json"));
process.exit(0);
