"""The cluster's objects in SeaweedFS."""

from concurrent.futures import ThreadPoolExecutor
from random import Random

from tests.harness.seaweedfs import SeaweedFs

LIVE_PREFIX = "live/"
DAMAGES = ("delete", "corrupt", "truncate")
COPIES_AT_ONCE = 8
PARTS_IN_COPY_ORDER = ("claim.json", "archive/", "retained-blobs.json", "blobs/")


class Bucket(SeaweedFs):
    def blobs(self) -> list[str]:
        return sorted(self.sizes(f"{LIVE_PREFIX}blobs/"))

    def archive(self) -> dict[str, list[str]]:
        """The objects that a recovery needs: the newest `snapshot`, and the `log` objects after it."""
        keys = sorted(self.sizes(f"{LIVE_PREFIX}archive/"))
        snapshots = [key for key in keys if "/state-" in key][-1:]
        index = max(map(last_index, snapshots), default=0)
        return {"snapshot": snapshots, "log": [key for key in keys if "/log-" in key and last_index(key) > index]}

    def read(self, key: str) -> bytes | None:
        status, body = self.request("GET", key)
        if status not in (200, 404):
            raise RuntimeError(f"GET {key}: {status} {body!r}")
        return body if status == 200 else None

    def change(self, method: str, key: str, contents: bytes = b"") -> None:
        status, body = self.request(method, key, contents)
        if status not in (200, 204):
            raise RuntimeError(f"{method} {key}: {status} {body!r}")

    def damage(self, key: str, damage: str, random: Random) -> bool:
        """Returns false if the cluster has deleted the object since it was listed."""
        contents = bytearray(self.read(key) or b"")
        if not contents:
            return False
        position = random.randrange(len(contents))
        contents[position] ^= 1
        if damage == "delete":
            self.change("DELETE", key)
        else:
            self.change("PUT", key, bytes(contents[:position] if damage == "truncate" else contents))
        return True

    def copy_to(self, prefix: str) -> bool:
        """Returns false if the cluster deleted an object meanwhile. Blobs are listed last, because the log refers to them."""

        def copy(key: str) -> bool:
            if (contents := self.read(key)) is not None:
                self.change("PUT", prefix + key.removeprefix(LIVE_PREFIX), contents)
            return contents is not None

        for key in self.sizes(prefix):
            self.change("DELETE", key)
        with ThreadPoolExecutor(COPIES_AT_ONCE) as pool:
            return all(all(pool.map(copy, self.sizes(LIVE_PREFIX + part))) for part in PARTS_IN_COPY_ORDER)


def last_index(key: str) -> int:
    return int(key.rpartition("-")[2])
