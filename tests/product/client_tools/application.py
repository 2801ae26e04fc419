"""Serves the calls of a task: python3 -m tests.product.client_tools.application PORTS KEY TASK_PATH BLOCKED

Prints each call's number when its function starts. The call with the number BLOCKED then waits for a line of input.
"""

import sys
import threading
import uuid

from .protocol import Client

LEASE_MS = 3000


def renew(client: Client, task: str, claim: str, finished: threading.Event) -> None:
    while not finished.wait(LEASE_MS / 3000):
        client.call(f"{task}/calls/renew", {"claim": claim, "lease_ms": LEASE_MS})


def main(ports: str, key: str, task: str, blocked: str) -> None:
    client = Client([int(port) for port in ports.split(",")], key)
    while True:
        claim = uuid.uuid4().hex
        reply = client.call(f"{task}/calls/claim", {"claim": claim, "wait_ms": 30_000, "lease_ms": LEASE_MS})
        if reply["finished"]:
            return
        for call in reply["calls"]:
            finished = threading.Event()
            threading.Thread(target=renew, args=(client, task, claim, finished), daemon=True).start()
            number = call["arguments"]["n"]
            print(number, flush=True)
            if number == int(blocked):
                input()
            client.call(f"{task}/calls/{call['call_id']}/result", {"claim": claim, "result": number * number})
            finished.set()


if __name__ == "__main__":
    main(*sys.argv[1:])
