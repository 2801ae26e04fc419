"""Uploads of 2 to 4 MiB under unique names, which are read back through other nodes.

The value of `upload` and the result of `download` are digests.
"""

import hashlib
import itertools
from collections.abc import Iterator
from functools import partial
from random import Random

from ..history import Access, History, Operation, by_name, check_real_time_order, of_kind
from ..nodes import Node
from ..timing import join, spawn
from .base import Workload

ABSENT = "absent"


def digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:12]


class Files(Workload):
    compute_share = 0.25
    clients_per_sec = 0.4

    def client(self, number: int, node: Node, random: Random) -> None:
        data = random.randbytes(random.randint(2 << 20, 4 << 20))
        path = f"/api/sessions/uploads{number % 2}/files/{number}.bin"
        if self.send(Operation("upload", path, digest(data)), node, "PUT", path, data).outcome == "ok":
            join([spawn(self.download, other, path) for other in random.sample(node.others(), 2)])

    def download(self, node: Node, path: str) -> bool:
        operation = Operation("download", path)
        reply = self.send(operation, node, "GET", path)
        operation.result = {200: digest(reply.body), 404: ABSENT}.get(reply.status)
        return operation.result is not None

    def finish(self) -> None:
        for upload, node in zip(of_kind(self.history, "upload"), itertools.cycle(reversed(self.nodes))):
            self.cluster.wait(f"{upload} to be readable on {node}", partial(self.download, node, upload.name))


def check(history: History) -> Iterator[str]:
    for upload, *downloads in by_name(history, "upload", "download").values():
        accesses = [Access(upload, upload.end, 1, "lower bound")] if upload.outcome == "ok" else []
        for download in (download for download in downloads if download.result):
            if download.result not in (ABSENT, upload.value):
                yield f"damaged upload: {download} after {upload}"
            if download.result != ABSENT and upload.outcome == "refused":
                yield f"refused but stored: {upload}"
            accesses.append(Access(download, download.end, int(download.result != ABSENT), "read"))
        yield from check_real_time_order(accesses)
