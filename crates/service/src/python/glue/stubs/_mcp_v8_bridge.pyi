# The module that bridge.js registers.

from typing import Protocol

class Controller(Protocol):
    def abort(self) -> None: ...

class Buffer(Protocol):
    def to_bytes(self) -> bytes: ...

class ToolNames(Protocol):
    json: str
    failure: str | None

class CommandResult(Protocol):
    status: int
    stdout: Buffer
    stderr: Buffer
    failure: str | None

def start_operation(name: str, request_json: str, payload: object, on_settled: object, /) -> Controller: ...
def list_tools(server: str, /) -> ToolNames: ...
def file_version(path: str, /) -> str: ...
def run_command(request_json: str, standard_input: object, /) -> CommandResult: ...
