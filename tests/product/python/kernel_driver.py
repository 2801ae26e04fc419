"""Runs cells in a new Jupyter kernel: reads a JSON list of sources, and prints a JSON list of their outcomes."""

import json
import sys
import tempfile

from jupyter_client.manager import KernelManager

CELL_TIMEOUT_SECS = 300


def run_cell(client, source):
    outcome = {"output": "", "result": None, "error": None, "pictures": 0}

    def record(message):
        kind, content = message["msg_type"], message["content"]
        if kind == "stream" and content["name"] == "stdout":
            # Commands write to a terminal.
            outcome["output"] += content["text"].replace("\r\n", "\n")
        elif kind == "execute_result":
            outcome["result"] = content["data"].get("text/plain")
            outcome["pictures"] += "image/png" in content["data"]
        elif kind == "display_data" and "image/png" in content["data"]:
            outcome["pictures"] += 1
        elif kind == "display_data":
            outcome["output"] += content["data"].get("text/plain", "") + "\n"

    reply = client.execute_interactive(source, output_hook=record, allow_stdin=False, stop_on_error=False, timeout=CELL_TIMEOUT_SECS)
    return outcome | {"error": reply["content"].get("ename")}


def main():
    with tempfile.TemporaryDirectory() as sockets:
        manager = KernelManager(transport="ipc", ip=f"{sockets}/kernel")
        # Results then have the text of `repr`, as ours do.
        manager.start_kernel(extra_arguments=["--PlainTextFormatter.pprint=False", "--HistoryManager.enabled=False"], stdout=sys.stderr)
        try:
            client = manager.client()
            client.start_channels()
            client.wait_for_ready(CELL_TIMEOUT_SECS)
            json.dump([run_cell(client, source) for source in json.load(sys.stdin)], sys.stdout)
        finally:
            manager.shutdown_kernel(now=True)


if __name__ == "__main__":
    main()
