"""Decides which requests a throttling bucket refuses with 429."""

import re
import threading
from collections import Counter

from ..timing import now

# The S3 client never pipelines, so a request starts at the start of a TCP read.
REQUEST_LINE = re.compile(rb"(GET|HEAD|PUT|POST|DELETE) (/[^ ?]*)\S* HTTP/1\.1\r\n")
BODY = b"<Error><Code>TooManyRequests</Code><Message>Reduce your request rate.</Message></Error>"
HEAD = b"HTTP/1.1 429 Too Many Requests\r\nContent-Type: application/xml\r\nContent-Length: %d\r\nConnection: close\r\n\r\n" % len(BODY)
WRITE_INTERVAL_SECS = 1


class Throttle:
    """Refuses the first request for each blob, and more than one write to any key per second. All relays share one."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.requested: set[tuple[bytes, bytes]] = set()
        self.written_at: dict[bytes, float] = {}
        self.refusals: Counter[str] = Counter()

    def refusal(self, data: bytes) -> bytes | None:
        """Returns the response if the data starts a request that the bucket refuses."""
        if not (request := REQUEST_LINE.match(data)):
            return None
        method, key = request.groups()
        with self.lock:
            is_first = b"/blobs/" in key and (method, key) not in self.requested
            self.requested.add((method, key))
            is_too_soon = method == b"PUT" and key in self.written_at and now() - self.written_at[key] < WRITE_INTERVAL_SECS
            if is_first or is_too_soon:
                self.refusals[method.decode()] += 1
                return HEAD if method == b"HEAD" else HEAD + BODY
            if method == b"PUT":
                self.written_at[key] = now()
        return None
