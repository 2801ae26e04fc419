"""Makes `pytest.main` and `unittest.main` leave the cells' state alone, as they would in a process of their own."""

import gc
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from . import cells, hooks, open_files, runs, session_imports

# pytest stores the last failure in these, and with it the test's files and connections.
LAST_ERROR_NAMES = ("last_exc", "last_type", "last_value", "last_traceback")


def install() -> None:
    hooks.after_import("_pytest.config", lambda config: _isolate(config, "main"))
    hooks.after_import("unittest", lambda unittest: _isolate(unittest.TestProgram, "__init__"))
    hooks.after_import("unittest", lambda unittest: _isolate(unittest.TextTestRunner, "run"))


def _isolate(owner: Any, name: str) -> None:
    setattr(owner, name, _isolated()(getattr(owner, name)))


@contextmanager
def _isolated() -> Iterator[None]:
    state = runs.current
    # An enclosing script or runner does this work.
    if state.patch_logs:
        yield
        return
    from .patch_logs import PatchLog

    directory, environment, files = os.getcwd(), dict(os.environ), open_files.OpenFiles()
    earlier_modules = session_imports.loaded_names()
    log = PatchLog()
    log.sources = ["".join(lines).encode(errors="replace") for lines in cells.sources.values()]
    # These modules will not repeat their imports.
    for name in "__main__", *earlier_modules:
        log.watch(*vars(sys.modules[name]).values())
    try:
        yield
    finally:
        has_changed = log.undo()
        if state is runs.current:
            has_changed |= _restore_process(directory, environment)
            if has_changed:
                _unload_tests(earlier_modules)
            if paths := files.added_paths():
                for name in LAST_ERROR_NAMES:
                    vars(sys).pop(name, None)
                open_files.flush(open_files.find_buffered(paths))
                gc.collect()
                files.release_added()


def _restore_process(directory: str, environment: dict[str, str]) -> bool:
    """Returns whether there was a change."""
    # Installed packages stay, and so does the path to their shared libraries.
    if library_path := os.environ.get("LD_LIBRARY_PATH"):
        environment["LD_LIBRARY_PATH"] = library_path
    if os.getcwd() == directory and os.environ == environment:
        return False
    os.environ.clear()
    os.environ.update(environment)
    if os.path.isdir(directory):
        os.chdir(directory)
    return True


def _unload_tests(earlier_modules: set[str]) -> None:
    """A module may have made a change when it was imported, which the next run of the tests needs again."""
    for name in sorted(session_imports.loaded_names() - earlier_modules, reverse=True):
        if not name.startswith("_pytest."):
            session_imports.unload(name)
