"""Tags as registers. Values are unique and versions order the writes, so checking linearizability needs no search.

The result of `tag-put` and `tag-get` is (version, value).
"""

import itertools
import math
from collections.abc import Iterator
from functools import partial
from random import Random

from ..history import Access, History, Operation, by_name, check_real_time_order, of_kind
from ..nodes import Node
from .base import Workload

NAMES = ("a", "b")


class Tags(Workload):
    compute_share = 0.25
    clients_per_sec = 24

    def prepare(self) -> None:
        self.versions = dict.fromkeys(NAMES, 0)

    def client(self, number: int, node: Node, random: Random) -> None:
        name = random.choice(NAMES)
        phase = number // len(self.nodes) % 4
        if phase % 2:
            self.read(node, name)
        else:
            self.write(node, name, number, self.versions[name] if phase == 2 else None)

    def record(self, operation: Operation, version: int, value: int | None) -> None:
        operation.result = (version, value)
        self.versions[operation.name] = max(self.versions[operation.name], version)

    def write(self, node: Node, name: str, value: int, if_version: int | None) -> None:
        operation = Operation("tag-put", name, value, if_version=if_version)
        condition = {} if if_version is None else {"if_version": if_version}
        reply = self.send(operation, node, "PUT", f"/api/tags/{name}", {"value": value, **condition})
        if reply.status == 200:
            self.record(operation, reply.json["version"], value)

    def read(self, node: Node, name: str) -> bool:
        operation = Operation("tag-get", name)
        query = "?local=true" if self.cluster.options.local_reads else ""
        reply = self.send(operation, node, "GET", f"/api/tags/{name}{query}")
        if reply.status == 200 or reply.code == "tag_not_found":
            self.record(operation, reply.json.get("version", 0), reply.json.get("value"))
        return operation.result is not None

    def finish(self) -> None:
        for node, name in itertools.product(self.nodes, NAMES):
            self.cluster.wait(f"tag {name} to be readable on {node}", partial(self.read, node, name))


def check(history: History) -> Iterator[str]:
    for name, operations in by_name(history, "tag-put", "tag-get").items():
        writes = {write.value: write for write in of_kind(operations, "tag-put")}
        pairs = {operation.result for operation in operations if operation.result} | {(0, None)}
        versions = {value: version for version, value in pairs}
        if not len(pairs) == len(versions) == len(dict(pairs)):
            yield f"ambiguous version: tag {name} has a value with two versions, or a version with two values"
        previous = {later: earlier for earlier, later in itertools.pairwise(sorted(versions.values()))}
        accesses = []
        for operation in operations:
            if operation.kind == "tag-get" and operation.result:
                version, value = operation.result
                accesses.append(Access(operation, operation.end, version, "read"))
                if version and (value not in writes or writes[value].start > operation.end):
                    yield f"unwritten value: {operation} read {operation.result}"
            elif operation.kind == "tag-put" and operation.value in versions:
                version = versions[operation.value]
                accesses.append(Access(operation, operation.end if operation.outcome == "ok" else math.inf, version, "write"))
                if operation.outcome == "refused":
                    yield f"refused but stored: {operation}"
                if operation.if_version not in (None, previous.get(version)):
                    yield f"wrong version replaced: {operation} replaced {previous.get(version)} instead of {operation.if_version}"
            elif operation.code == "version_mismatch" and operation.if_version is not None:
                # The expected version existed before the request started, so the request saw a later one.
                accesses.append(Access(operation, operation.end, operation.if_version + 0.5, "lower bound"))
                rivals = (write for write in reversed(writes.values()) if write.outcome != "refused" and write.start < operation.end)
                if not any(versions.get(write.value, math.inf) > operation.if_version for write in rivals):
                    yield f"false mismatch: {operation} expected the latest version, {operation.if_version}"
        yield from check_real_time_order(accesses)
