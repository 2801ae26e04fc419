"""Makes 30 calls in one run to MCP servers that this project did not write.

The servers are the reference time server (Python) and Playwright's (Node.js), which drives the `chromium` on PATH. The
browser opens only pages that the script gives it as text.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

VENV_BIN = Path(sys.executable).parent

CODE = """
import assert from "node:assert/strict";

const [{ name, signature }] = await searchTools("convert time between zones");
assert.equal(name, "time.convert_time");
assert.match(signature, /source_timezone: string/);
await assert.rejects(tools.time.convert_time({ source_timezon: "UTC" }), /did you mean 'source_timezone'/);
await assert.rejects(tools.time.get_current_time({ timezone: "Nowhere/Land" }), { name: "ToolError" });

let calls = 0;
for (let hour = 10; hour < 20; hour++) {
  const { target } = await tools.time.convert_time({ source_timezone: "UTC", time: `${hour}:00`, target_timezone: "Asia/Kolkata" });
  const local = target.datetime.slice(11, 16);
  assert.equal(local, `${String((hour + 5) % 24).padStart(2, "0")}:30`);
  await tools.browser.browser_evaluate({ function: `() => { document.body.innerHTML = "<h1>Call at ${local}</h1>" }` });
  assert.match(await tools.browser.browser_snapshot(), new RegExp(`heading "Call at ${local}"`));
  calls += 3;
}
const screenshot = [await tools.browser.browser_take_screenshot({ type: "png", scale: "css" })].flat().find((it) => it instanceof File);
assert.equal(screenshot.type, "image/png");
assert.deepEqual([...(await screenshot.bytes()).slice(1, 4)], [0x50, 0x4e, 0x47]);
console.log(`${calls} calls in the loop; ${ALL_TOOLS.length} tools`);
"""


def test_thirty_calls_in_one_run() -> None:
    chromium = shutil.which("chromium")
    assert chromium, "chromium is not on PATH; install the Debian package chromium"
    with tempfile.TemporaryDirectory() as directory:
        browser = ["mcp", "--headless", "--isolated", "--no-sandbox", "--executable-path", chromium]
        servers = {
            "time": {"command": str(VENV_BIN / "mcp-server-time"), "args": ["--local-timezone", "UTC"]},
            "browser": {"command": str(VENV_BIN / "playwright"), "args": browser, "cwd": directory},
        }
        config, script = Path(directory, "servers.json"), Path(directory, "loop.js")
        config.write_text(json.dumps({"mcpServers": servers}))
        script.write_text(CODE)
        command = [os.environ["PROGRAM"], "exec", "--mcp-servers", str(config), "--timeout-ms", "240000", str(script)]
        ended = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=False)
    print(ended.stdout, end="")
    assert ended.returncode == 0 and "30 calls in the loop" in ended.stdout, "the run failed"
