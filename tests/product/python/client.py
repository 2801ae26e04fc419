"""A small client of the HTTP API, whose runs and tasks are in Python unless a request names another language."""

import contextlib
import http.client
import json
from urllib.parse import quote

from tests.harness.testbed import TIMEOUT_SECS, wait_until

# A request may wait for a template to be built.
REQUEST_TIMEOUT_SECS = 5 * TIMEOUT_SECS
UNFINISHED = ("queued", "running")


class Client:
    def __init__(self, port, key=None):
        self.port = port
        self.key = key
        self.url = f"http://127.0.0.1:{port}"

    def send(self, path, body=None, *, method=None, headers=None):
        """Returns the status and the body, which is decoded if it is JSON. The default method is POST with a body, and GET without."""
        defaults = {"Authorization": f"Bearer {self.key}"} if self.key else {}
        if isinstance(body, bytes):
            defaults["Content-Type"] = "application/octet-stream"
        elif body is not None:
            defaults["Content-Type"] = "application/json"
            body = json.dumps(body).encode()
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=REQUEST_TIMEOUT_SECS)) as connection:
            connection.request(method or ("GET" if body is None else "POST"), path, body, defaults | (headers or {}))
            response = connection.getresponse()
            content = response.read()
        is_json = response.getheader("Content-Type", "").partition(";")[0] in ("application/json", "application/problem+json")
        return response.status, json.loads(content) if is_json else content

    def call(self, path, body=None, **options):
        status, reply = self.send(path, body, **options)
        assert 200 <= status < 300, (path, status, reply)
        return reply

    def run(self, code, **fields):
        """Returns the reply to an accepted run, even if the code failed."""
        status, reply = self.send("/api/exec", {"language": "python", "code": code, **fields})
        assert isinstance(reply.get("status"), str), (status, reply)
        return reply

    def result(self, code, **fields):
        reply = self.run(code, **fields)
        assert reply["status"] == "completed", reply
        return reply.get("result")

    def error(self, code, **fields):
        reply = self.run(code, **fields)
        assert "error" in reply, reply
        return reply["error"]

    def upload(self, session, path, content):
        return self.call(f"/api/sessions/{session}/files/{quote(path)}", content, method="PUT")

    def download(self, session, path):
        return self.call(f"/api/sessions/{session}/files/{quote(path)}")

    def task(self, code, **fields):
        return Task(self, self.call("/api/tasks", {"language": "python", "code": code, **fields})["task_id"])


class Task:
    def __init__(self, client, task_id):
        self.client = client
        self.id = task_id
        self.path = f"/api/tasks/{task_id}"

    def waiting(self, field):
        """Waits until this field of `waiting` is set, such as `parked`, `signals` or `approvals`, and returns it."""

        def read():
            task = self.client.call(self.path)
            assert task["status"] in UNFINISHED, task
            return task.get("waiting", {}).get(field)

        return wait_until(f"waiting.{field}", read, interval_secs=0.2)

    def signal(self, name, value):
        self.client.call(f"{self.path}/signals/{name}", value, method="POST")

    def decide(self, approver, *, approve=True, **fields):
        """Waits for an approval request, decides it, and returns the request."""
        approval = self.waiting("approvals")[0]
        approver.call(f"{self.path}/approvals/{approval['approval_id']}", {"approve": approve, **fields})
        return approval

    def end(self):
        wait_until("the task to end", lambda: self.client.call(f"{self.path}?wait=30")["status"] not in UNFINISHED)
        return self.client.call(self.path)

    def result(self):
        task = self.end()
        assert task["status"] == "succeeded", task
        return task["report"].get("result")
