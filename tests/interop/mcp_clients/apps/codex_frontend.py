"""Sends one prompt through `codex app-server`, as an editor does, and approves each form: codex_frontend.py [OPTION]...

`codex exec` cannot show forms. This script prints all messages that it receives.
"""

import json
import subprocess
import sys


def converse(codex):
    def send(**message):
        print(json.dumps(message), file=codex.stdin, flush=True)

    send(id="initialize", method="initialize", params={"clientInfo": {"name": "test-frontend", "version": "1"}})
    for line in codex.stdout:
        print(line, end="", flush=True)
        match json.loads(line):
            case {"error": error}:
                sys.exit(f"Codex rejected a request: {error}")
            case {"id": "initialize"}:
                send(method="initialized")
                send(id="thread", method="thread/start", params={})
            case {"id": "thread", "result": {"thread": thread}}:
                send(id="turn", method="turn/start", params={"threadId": thread["id"], "input": [{"type": "text", "text": "go"}]})
            case {"id": request_id, "method": "mcpServer/elicitation/request"}:
                send(id=request_id, result={"action": "accept", "content": {"approve": True}})
            case {"method": "turn/completed"}:
                return
    sys.exit("Codex exited before the end of the turn")


if __name__ == "__main__":
    with subprocess.Popen(["codex", "app-server", *sys.argv[1:]], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        converse(process)
