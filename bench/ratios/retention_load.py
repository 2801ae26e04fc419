"""The sessions of bench/retention. Each endless session has live data of a constant size."""

import contextlib
import hashlib
from dataclasses import dataclass, field

from endurance_scenarios import expect, task_result
from harness import Client, Json

REQUEST_TIMEOUT_SECS = 300
FILE_BYTES = 1 << 20
ROWS = 64

# Random data defeats compression and deduplication, which would hide a leak.
JAVASCRIPT_SETUP = """
    import fs from "node:fs";
    import { createHash, randomBytes } from "node:crypto";
    import { DatabaseSync } from "node:sqlite";
    var runs = 0, buffer = Buffer.alloc(32768);
    var sha256 = (bytes) => createHash("sha256").update(bytes).digest("hex");
    fs.writeFileSync("first.txt", input);
    fs.writeFileSync("data.bin", "");
"""
PYTHON_SETUP = """
import hashlib, os, pathlib
runs, buffer, data = 0, b"", pathlib.Path("data.bin")
pathlib.Path("first.txt").write_text(input)
data.write_bytes(b"")
"""


def connect(address: str) -> contextlib.closing[Client]:
    return contextlib.closing(Client(address, timeout=REQUEST_TIMEOUT_SECS))


def overwrite(size: int) -> str:
    return f"buffer.set(randomBytes(buffer.length)); fs.writeFileSync('data.bin', randomBytes({size}));"


@dataclass
class EndlessSession:
    name: str
    change: str
    setup: str = JAVASCRIPT_SETUP
    # An expression for the hash of everything that `change` writes.
    digest: str = "sha256(buffer) + sha256(fs.readFileSync('data.bin'))"
    # An expression for the hash of a file that only the first run writes, and that every trim must retain.
    first_file: str = "sha256(fs.readFileSync('first.txt'))"
    language: str = "javascript"
    is_task: bool = False
    has_keys: bool = False
    runs: int = 0
    last_digest: str = ""
    keyed_requests: list[tuple[Json, Json]] = field(default_factory=list)

    @property
    def first_text(self) -> str:
        return hashlib.shake_128(self.name.encode()).hexdigest(1 << 16)

    def evaluate(self, client: Client, code: str, **fields: Json) -> Json:
        return client.run(code, session=self.name, language=self.language, **fields).get("result")

    def create(self, client: Client) -> None:
        self.last_digest = self.evaluate(client, f"{self.setup}\n{self.digest}", input=self.first_text)

    def advance(self, client: Client) -> None:
        """Overwrites the session's data, and checks that the run found what the previous one left."""
        declaration = "var " if self.language == "javascript" else ""
        code = f"{declaration}before = {self.digest};\n{self.change}\nruns += 1;\n[runs, before, {self.digest}]"
        request = {"code": code, "session": self.name, "language": self.language}
        self.runs += 1
        if self.has_keys:
            request["idempotency_key"] = f"{self.name}-{self.runs}"
        result = task_result(client, client.call("/api/tasks", request)["task_id"]) if self.is_task else client.run(**request)["result"]
        expect([self.name, *result[:2]], [self.name, self.runs, self.last_digest])
        self.last_digest = result[2]
        if self.has_keys:
            self.keyed_requests.append((request, result))

    def verify_contents(self, client: Client) -> None:
        expected = [self.name, self.runs, self.last_digest, hashlib.sha256(self.first_text.encode()).hexdigest()]
        expect([self.name, *self.evaluate(client, f"[runs, {self.digest}, {self.first_file}]")], expected)


def endless_sessions() -> list[EndlessSession]:
    small_change = overwrite(FILE_BYTES // 8)
    return [
        # Python is first, because the others could expire while the node builds its template.
        EndlessSession(
            "python",
            f"buffer = os.urandom(32768); data.write_bytes(os.urandom({FILE_BYTES // 8}))",
            setup=PYTHON_SETUP,
            digest="hashlib.sha256(buffer + data.read_bytes()).hexdigest()",
            first_file="hashlib.sha256(pathlib.Path('first.txt').read_bytes()).hexdigest()",
            language="python",
            has_keys=True,
        ),
        EndlessSession("files", overwrite(FILE_BYTES)),
        EndlessSession(
            "sqlite",
            f"for (let row = 0; row < 16; row++) put.run((runs * 16 + row) % {ROWS}, randomBytes(8192));",
            setup=f"""{JAVASCRIPT_SETUP}
                var db = new DatabaseSync("rows.db");
                db.exec("CREATE TABLE items (id INTEGER PRIMARY KEY, value BLOB)");
                var put = db.prepare("REPLACE INTO items VALUES (?, ?)"), all = db.prepare("SELECT value FROM items ORDER BY id");""",
            digest="sha256(all.all().map((row) => sha256(row.value)).join()) + sha256(fs.readFileSync('rows.db'))",
        ),
        EndlessSession("tasks", small_change, is_task=True),
        EndlessSession("steps", f"{small_change} await sleep(1100); {small_change}", is_task=True),
        EndlessSession("keys", small_change, has_keys=True),
    ]


def abandon_session(client: Client, number: int) -> None:
    session = EndlessSession(f"short-{number}", overwrite(FILE_BYTES // 8))
    session.create(client)
    session.advance(client)
