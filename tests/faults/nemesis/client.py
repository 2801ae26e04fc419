"""An HTTP client that distinguishes a request that was never sent from one whose reply was lost."""

import contextlib
import http.client
import json
from dataclasses import dataclass
from functools import cached_property

from .history import Json, Outcome

NOT_SENT = 0
NO_ANSWER = -1


@dataclass
class Reply:
    status: int
    body: bytes = b""
    replayed: bool = False

    @cached_property
    def json(self) -> Json:
        """The body if it is a JSON object, and otherwise an empty object."""
        with contextlib.suppress(ValueError):
            if isinstance(value := json.loads(self.body), dict):
                return value
        return {}

    @property
    def code(self) -> str:
        """The error code of the request or of its run, and otherwise the status."""
        error = self.json if self.status >= 400 else self.json.get("error")
        if isinstance(error, dict) and "code" in error:
            return str(error["code"])
        return {NOT_SENT: "not_sent", NO_ANSWER: "no_answer"}.get(self.status, str(self.status))

    @property
    def outcome(self) -> Outcome:
        if 200 <= self.status < 300:
            return "ok"
        return "unknown" if self.status in (NO_ANSWER, 500, 502, 504) else "refused"

    @property
    def is_final(self) -> bool:
        """Whether a retry would get the same reply."""
        return 200 <= self.status < 500 and self.status != 429 and self.code != "project_busy"


@dataclass(eq=False)
class Endpoint:
    address: str
    port: int
    timeout_secs: float

    def request(
        self,
        method: str,
        path: str,
        body: object = None,
        key: str | None = None,
        timeout_secs: float | None = None,
        repeat: str | None = None,
    ) -> Reply:
        headers = {name: value for name, value in (("Idempotency-Key", key), ("Idempotency-Repeat", repeat)) if value}
        if body is None or isinstance(body, bytes):
            payload = body
        else:
            payload = json.dumps(body).encode()
            headers["Content-Type"] = "application/json"
        connection = http.client.HTTPConnection(self.address, self.port, timeout=timeout_secs or self.timeout_secs)
        with contextlib.closing(connection):
            try:
                connection.connect()
            except OSError:
                return Reply(NOT_SENT)
            try:
                connection.request(method, path, payload, headers)
                response = connection.getresponse()
                return Reply(response.status, response.read(), bool(response.getheader("Idempotency-Replayed")))
            except (OSError, http.client.HTTPException):
                return Reply(NO_ANSWER)
