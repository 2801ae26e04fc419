"""Renders the globals that code sees.

The JavaScript names come from the program, and the Python names, signatures and docstrings from the interpreter's glue.
globals.toml adds the descriptions, and must cover exactly those names.
"""

import ast
import json
import re
import subprocess
import sys
import tomllib
from collections.abc import Iterable, Iterator
from pathlib import Path

from python_library import signature

ROOT = Path(__file__).resolve().parents[2]
GLUE = ROOT / "crates/python/src/glue/_mcp_v8"
DESCRIPTIONS = tomllib.loads(Path(__file__).with_name("globals.toml").read_text())


def require_same_names(language: str, actual: Iterable[str], described: Iterable[str]) -> None:
    problems = [f"describe the {language} global {name}" for name in sorted(set(actual) - set(described))]
    problems += [f"remove {name}, which is not a {language} global" for name in sorted(set(described) - set(actual))]
    if problems:
        sys.exit("\n".join(f"scripts/reference/globals.toml: {problem}" for problem in problems))


def javascript_names(program: Path) -> list[str]:
    reply = subprocess.check_output([program, "exec", "--json", "Object.getOwnPropertyNames(globalThis)"], stdin=subprocess.DEVNULL, env={})
    # These exist only in a run that has tools.
    optional = re.findall(r'\{ name: "(\w+)", feature:', (ROOT / "worker/src/prelude/js/run/features.js").read_text())
    # Only the code that the worker generates uses the names with a middle dot.
    return [name for name in [*json.loads(reply)["result"], *optional] if "·" not in name]


def javascript_entries(program: Path) -> Iterator[str]:
    own, groups = DESCRIPTIONS["javascript"], DESCRIPTIONS["groups"]
    require_same_names("JavaScript", javascript_names(program), [*own, *(name for group in groups for name in group["names"].split())])
    yield "## JavaScript and TypeScript\n"
    for name, description in own.items():
        yield f"### `{name}`\n\n```ts\n{description['signature']}\n```\n\n{description['text'].strip()}\n"
    rows = [f"| {group['area']} | {', '.join(f'`{name}`' for name in group['names'].split())} |\n" for group in groups]
    yield "### Standard globals\n\n| Area | Names |\n|---|---|\n" + "".join(rows)


def python_names() -> dict[str, str]:
    """Maps each name that the glue defines for the user's code to its value, such as `waits.sleep`."""
    names = {}
    for module in "entry", "bridge":
        install = top_level_definition(module, "install")
        for node in ast.walk(install) if install else ():
            if isinstance(node, ast.Call) and ast.unparse(node.func) in ("vars(builtins).update", "_builtins.update"):
                for keyword in node.keywords:
                    value = ast.unparse(keyword.value).removesuffix("()")
                    names[keyword.arg or ""] = value if "." in value else f"{module}.{value}"
            elif isinstance(node, ast.Assign) and (name := re.fullmatch(r"_namespace\['(\w+)'\]", ast.unparse(node.targets[0]))):
                names[name[1]] = ""
    return names


def top_level_definition(module: str, name: str) -> ast.FunctionDef | ast.ClassDef | None:
    """Parses only this definition, because the glue is written for a newer Python than the one that runs this script."""
    file = GLUE / f"{module}.py"
    source = re.search(rf"^(?:def|class) {name}\b.*\n(?:[ )].*\n|\n)*", file.read_text(), re.MULTILINE) if file.exists() else None
    node = ast.parse(source[0]).body[0] if source else None
    return node if isinstance(node, ast.FunctionDef | ast.ClassDef) else None


def python_entries() -> Iterator[str]:
    names = python_names()
    require_same_names("Python", names, DESCRIPTIONS["python"])
    yield "## Python\n"
    for name, text in DESCRIPTIONS["python"].items():
        module, _, attribute = names[name].partition(".")
        definition = top_level_definition(module, attribute)
        blocks = [f"### `{name}` in Python"]
        if isinstance(definition, ast.FunctionDef):
            blocks.append(f"```python\n{signature(definition, name)}\n```")
        blocks += [(ast.get_docstring(definition) or "") if definition else "", text.strip()]
        yield "\n\n".join(filter(None, blocks)) + "\n"


def render(program: Path) -> str:
    return "\n".join([*javascript_entries(program), *python_entries()])
