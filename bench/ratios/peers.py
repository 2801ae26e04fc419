"""The systems that mcp-v8 is compared with. They are installed into the target directory on first use."""

import contextlib
import json
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

from harness import ROOT, TARGET, Client, Harness, Json

from tests.harness.testbed import Process, reserve_port

TOOLS = TARGET / "bench-tools"
WORKERD = ROOT / "bench/peers/workerd"
LOADER = """
export default { async fetch(request, env) {
  const main = `${IMPORTS} export default { fetch: () => Response.json({ result: ${await request.text()} }) }`;
  const code = { compatibilityDate: "2026-10-01", mainModule: "m.js", modules: { ...MODULES, "m.js": main }, globalOutbound: null };
  return env.LOADER.load(code).getEntrypoint().fetch("http://worker/");
} };
"""


def conda_program(package: str, program: str) -> Path:
    """Returns a program from the newest version of a conda-forge package."""
    path = TOOLS / package / "bin" / program
    if not path.exists():
        subprocess.run(["micromamba", "create", "-qy", "-p", TOOLS / package, "-c", "conda-forge", package], check=True, stdout=sys.stderr)
    return path


def python_with(*packages: str) -> Path:
    python = TOOLS / "venv" / "bin" / "python"
    if not python.exists():
        subprocess.run([sys.executable, "-m", "venv", TOOLS / "venv"], check=True)
    subprocess.run([python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", *packages], check=True)
    return python


@contextlib.contextmanager
def workerd_server(harness: Harness, main: str, probe: Json) -> Iterator[str]:
    """Runs workerd with the module `main`, and yields its address once it responds to the request body `probe`."""
    program = subprocess.check_output([WORKERD / "install"], text=True).strip()
    config = harness.work / "config.capnp"
    config.write_text((WORKERD / "config.capnp").read_text())
    (harness.work / "main.js").write_text(main)
    address = f"127.0.0.1:{reserve_port()}"
    with Process(program, "serve", "--experimental", config, f"-shttp={address}") as server:
        server.wait_until("workerd to respond", lambda: Client(address).accepts("/", probe))
        yield address


def workerd(harness: Harness, code: str, imports: str = "", modules: dict[str, str] | None = None) -> Callable[[int], float]:
    """Returns a function from a number of clients to the rate at which workerd evaluates `code` in fresh isolates."""
    main = f"const IMPORTS = {json.dumps(imports)}, MODULES = {json.dumps(modules or {})};{LOADER}"

    def rate(clients: int) -> float:
        # workerd never unloads a worker, so each measurement gets a new server.
        with workerd_server(harness, main, 3) as address:
            # The responses of many clients arrive in bursts, which a short measurement would miscount.
            return harness.rate(f"http://{address}/", code, clients, seconds_min=clients / (3 if modules else 8))

    return rate
