"""The binaries of earlier releases, and upgrades from them. Format N is release 0.N.0."""

import json
import subprocess
from pathlib import Path

from .testbed import ROOT, Cluster, wait_until

RELEASED_SCRIPT = ROOT.parent / "shared/formats/released.py"
# The only release from which a rolling upgrade works.
PREVIOUS_FORMAT = 7


def released(format_number: int, directory: Path) -> Path:
    """Unpacks a release's binary into the directory. It needs zstd."""
    binary = directory / f"released-{format_number}"
    subprocess.run([RELEASED_SCRIPT, str(format_number), "mcp-v8", binary], check=True)
    return binary


def stop_for_upgrade(cluster: Cluster) -> None:
    """Stops all nodes once their engines are stored. Some releases do not wait for that by themselves."""

    def are_stored() -> bool:
        listing = cluster.nodes[0].cli("admin", "--endpoints", cluster.endpoints, "-o", "json", "engines")
        engines = json.loads(listing)["engines"]
        return bool(engines) and all(engine["kept"] for engine in engines)

    wait_until("the engines to be stored", are_stored, interval_secs=0.5)
    for node in cluster.nodes:
        node.process.terminate()
    for node in cluster.nodes:
        assert node.process.wait(node.timeout_secs) == 0, f"{node.name} did not stop cleanly"


def upgrade_after_full_stop(cluster: Cluster, program: str | Path) -> None:
    stop_for_upgrade(cluster)
    for node in cluster.nodes:
        node.program = Path(program).absolute()
    cluster.start()
