"""`%run`, for scripts, modules and notebooks."""

import glob
import json
import linecache
import os
import runpy
import shlex
import sys
from io import StringIO
from pathlib import Path
from types import ModuleType

from . import packages
from .magic_calls import Invocation, UsageError

_MODULE_NAMES = ("__name__", "__file__", "__doc__", "__spec__", "__loader__", "__package__", "__cached__", "__builtins__")


def run_file(call: Invocation) -> object:
    """Returns None, as in IPython. With `--result`, which `mcp-v8 exec` passes, it returns the value of a notebook's last cell."""
    # Unlike for other magics, `#` starts no comment.
    words = shlex.split(call.expanded())
    # The options end with the module's name.
    end = words.index("-m") + 2 if "-m" in words else len(words)
    options, operands = call.parse("ineGm:", "result", operands_max=None, words=words[:end])
    operands += words[end:]
    if "-G" not in options:
        operands = [path for word in map(os.path.expanduser, operands) for path in sorted(glob.glob(word)) or [word]]
    if "-m" not in options and not operands:
        raise UsageError("%run needs the name of a file")
    saved = sys.argv, sys.path[:]
    try:
        if "-m" in options:
            sys.argv = ["-m", *operands]
            _export(runpy.run_module(options["-m"], call.frame.f_globals if "-i" in options else None, "__main__", alter_sys=True), call)
            return None
        path = operands[0] if os.path.isfile(operands[0]) or not os.path.isfile(f"{operands[0]}.py") else f"{operands[0]}.py"
        sys.path.insert(0, os.path.dirname(os.path.abspath(path)))
        if path.lower().endswith((".ipynb", ".ipy")):
            value = _run_cells(path, call)
            return value if "--result" in options else None
        sys.argv = [path, *operands[1:]]
        _run_script(path, call, is_shared="-i" in options, name=Path(path).stem if "-n" in options else "__main__")
    except SystemExit as request:
        if request.code and "-e" not in options:
            raise
    finally:
        sys.argv, sys.path[:] = saved
    return None


def _export(defined: dict[str, object], call: Invocation) -> None:
    call.frame.f_globals.update({name: value for name, value in defined.items() if name not in _MODULE_NAMES})


def _run_script(path: str, call: Invocation, *, is_shared: bool, name: str) -> None:
    if os.path.isdir(path) or path.endswith((".zip", ".pyz", ".pyc")):
        _export(runpy.run_path(path, call.frame.f_globals if is_shared else None, name), call)
        return
    source = Path(path).read_bytes()
    code = compile(source, os.path.abspath(path), "exec")
    packages.obey_metadata(source.decode(errors="replace"))
    main = sys.modules["__main__"]
    module = main if is_shared else ModuleType(name)
    vars(module).update(__name__=name, __file__=os.path.abspath(path))
    sys.modules["__main__"] = module if name == "__main__" else main
    try:
        exec(code, vars(module))
    finally:
        sys.modules["__main__"] = main
        if is_shared:
            main.__name__ = "__main__"
            vars(main).pop("__file__", None)
        else:
            _export(vars(module), call)


def _run_cells(path: str, call: Invocation) -> object:
    text = Path(path).read_text(encoding="utf-8-sig")
    value = None
    for number, source in enumerate(_code_cells(path, text) if path.lower().endswith(".ipynb") else [text], 1):
        name = f"<{path}, cell {number}>"
        lines = StringIO(source if source.endswith("\n") else f"{source}\n", newline=None).readlines()
        linecache.cache[name] = (len(source), None, lines, name)
        if source.strip():
            value = call.compile_lines(lines, name)()
    return value


def _code_cells(path: str, text: str) -> list[str]:
    try:
        notebook = json.loads(text)
        language = (notebook.get("metadata", {}).get("kernelspec") or {}).get("language", "python")
        sources = ["".join(cell["source"]) for cell in notebook["cells"] if cell["cell_type"] == "code"]
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise UsageError(f"{path} is not a Jupyter notebook of format 4: {error!r}") from None
    if not str(language).lower().startswith("python"):
        raise UsageError(f"{path} is a notebook in {language}, and only Python can run here")
    return sources
