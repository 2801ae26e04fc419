"""Renders the public signatures of the Python library. It parses the sources, so it needs none of their dependencies."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

PACKAGE = Path(__file__).resolve().parents[2] / "sdk/python/mcp_v8"
LINE_CHARS_MAX = 80
# The classes that a reader needs first. The other exports follow in alphabetical order.
LEADING_CLASSES = ("Client", "Session", "Files", "Task", "Agent")

Function = ast.FunctionDef | ast.AsyncFunctionDef
Definitions = dict[str, ast.ClassDef | Function]


def parse(module: str) -> ast.Module:
    return ast.parse((PACKAGE / f"{module}.py").read_text())


def public_definitions(module: str) -> Definitions:
    return {node.name: node for node in parse(module).body if isinstance(node, ast.ClassDef | Function) and not node.name.startswith("_")}


@cache
def assignments() -> dict[str, ast.expr]:
    """The package's top-level constants and type aliases. A name that has different values in two modules is omitted."""
    values: dict[str, dict[str, ast.expr]] = {}
    for module in sorted(PACKAGE.glob("*.py")):
        for node in parse(module.stem).body:
            if isinstance(node, ast.Assign):
                values.setdefault(ast.unparse(node.targets[0]), {})[ast.unparse(node.value)] = node.value
    return {name: value for name, variants in values.items() if len(variants) == 1 for value in variants.values()}


def default_text(default: ast.expr) -> str:
    """Shows a constant's value instead of its name, and a field's default instead of its factory."""
    text = ast.unparse(default)
    if isinstance(constant := assignments().get(text), ast.Constant):
        text = ast.unparse(constant)
    if factory := re.match(r"[fF]ield\(default_factory=([\w.]+)", text):
        text = {"list": "[]", "dict": "{}"}.get(factory[1], f"{factory[1]}()")
    return text.replace("'", '"')


def type_text(annotation: ast.expr) -> str:
    """Omits the quotes of forward references, and the parameter that selects blocking or asynchronous calls."""
    is_quoted = isinstance(annotation, ast.Constant) and isinstance(annotation.value, str)
    text = ast.literal_eval(annotation) if is_quoted else ast.unparse(annotation)
    return re.sub(r"\[(Mode|Sync)\]", "", re.sub(r"(\w+)\[Async\]", r"Async\1", text)).replace("'", '"')


def parameter(argument: ast.arg, default: ast.expr | None = None, prefix: str = "") -> str:
    annotation = f": {type_text(argument.annotation)}" if argument.annotation else ""
    value = f" = {default_text(default)}" if default else ""
    return prefix + argument.arg + annotation + value


def parameters(arguments: ast.arguments) -> Iterator[str]:
    positional = [*arguments.posonlyargs, *arguments.args]
    defaults = [None] * (len(positional) - len(arguments.defaults)) + arguments.defaults
    for argument, default in zip(positional, defaults, strict=True):
        if argument.arg not in ("self", "cls"):
            yield parameter(argument, default)
        if arguments.posonlyargs[-1:] == [argument]:
            yield "/"
    if arguments.vararg:
        yield parameter(arguments.vararg, prefix="*")
    elif arguments.kwonlyargs:
        yield "*"
    yield from map(parameter, arguments.kwonlyargs, arguments.kw_defaults)
    if arguments.kwarg:
        yield parameter(arguments.kwarg, prefix="**")


def decorators(function: Function) -> set[str]:
    return {ast.unparse(decorator) for decorator in function.decorator_list}


def signature(function: Function, name: str) -> str:
    """The signature as the blocking client has it."""
    result = f" -> {type_text(function.returns)}" if function.returns and function.name != "__init__" else ""
    if "listing" in decorators(function):
        result = result.replace("AsyncIterator", "Iterator")
    is_coroutine = isinstance(function, ast.AsyncFunctionDef) and not decorators(function) & {"operation", "listing", "unpaged_listing"}
    start = f"{'async ' if is_coroutine else ''}def {name}(" if function.name != "__init__" else f"{name}("
    listed = list(parameters(function.args))
    line = f"{start}{', '.join(listed)}){result}"
    return line if len(line) <= LINE_CHARS_MAX or not listed else start + "".join(f"\n    {entry}," for entry in listed) + f"\n){result}"


def entry(heading: str, code: str, node: ast.ClassDef | Function) -> str:
    blocks = [heading, code and f"```python\n{code}\n```", ast.get_docstring(node)]
    return "\n\n".join(filter(None, blocks)) + "\n"


def function_entry(function: Function, owner: str = "") -> str:
    return entry(f"### `{owner}{function.name}()`", signature(function, function.name), function)


def attributes(definition: ast.ClassDef) -> Iterator[str]:
    """Declared fields, the attributes that the constructor sets, and properties."""
    for node in definition.body:
        if isinstance(node, ast.AnnAssign):
            value = f" = {default_text(node.value)}" if node.value else ""
            yield f"{ast.unparse(node.target)}: {type_text(node.annotation)}{value}"
        elif isinstance(node, Function) and node.name == "__init__":
            yield from constructor_attributes(node)
        elif isinstance(node, Function) and "property" in decorators(node) and node.returns:
            summary = (ast.get_docstring(node) or "").partition("\n")[0]
            yield f"{node.name}: {type_text(node.returns)}" + (f"  # {summary}" if summary else "")


def constructor_attributes(constructor: Function) -> Iterator[str]:
    annotations = {argument.arg: argument.annotation for argument in (*constructor.args.args, *constructor.args.kwonlyargs)}
    for node in constructor.body:
        if isinstance(node, ast.AnnAssign | ast.Assign):
            target = node.target if isinstance(node, ast.AnnAssign) else node.targets[0]
            annotation = node.annotation if isinstance(node, ast.AnnAssign) else annotations.get(ast.unparse(node.value))
            if isinstance(target, ast.Attribute) and ast.unparse(target.value) == "self":
                yield target.attr + (f": {type_text(annotation)}" if annotation else "")


def class_entries(definition: ast.ClassDef, level: str, internal: Definitions) -> Iterator[str]:
    """The members of an `internal` base class are listed as the class's own."""
    bases = [type_text(base) for base in definition.bases]
    merged = [definition, *(base for name in bases if isinstance(base := internal.get(name), ast.ClassDef))]
    arguments = ", ".join([*(base for base in bases if base not in internal), *map(ast.unparse, definition.keywords)])
    fields = [field for part in merged for field in attributes(part) if not field.startswith("_")]
    code = f"class {definition.name}{f'({arguments})' if arguments else ''}"
    code += ":" + "".join(f"\n    {field}" for field in fields) if fields else ""
    # The last definition of a name is the implementation of its overloads.
    methods = {node.name: node for part in reversed(merged) for node in part.body if isinstance(node, Function)}
    constructor = methods.get("__init__")
    # Only the library creates handles and errors.
    if constructor and len(merged) == 1 and not definition.name.endswith("Error"):
        code += "\n\n" + signature(constructor, definition.name)
    yield entry(f"{level} `{definition.name}`", code, definition)
    for name, method in methods.items():
        if not name.startswith("_") and "property" not in decorators(method):
            yield function_entry(method, f"{definition.name}.")


def module_entries(title: str, definitions: Definitions) -> Iterator[str]:
    yield f"## {title}\n"
    for definition in definitions.values():
        if isinstance(definition, ast.ClassDef):
            yield from class_entries(definition, "###", {})
        else:
            yield function_entry(definition)


def exported_definitions() -> Definitions:
    """The classes and functions that `mcp_v8` imports from its private modules."""
    imports = [node for node in parse("__init__").body if isinstance(node, ast.ImportFrom) and node.module]
    modules = {alias.name: node.module or "" for node in imports for alias in node.names if alias.name != "Async"}
    # `Session.files` has this type.
    modules["Files"] = "_sessions"
    return {name: public_definitions(module)[name] for name, module in sorted(modules.items()) if module.startswith("_")}


def aliases(page: str) -> str:
    """Defines the type aliases that the page's signatures use."""
    names = sorted(set(re.findall(r"(?:: |\[|\| )([A-Z][a-z]\w+)", page)) & set(assignments()))
    lines = []
    for name in names:
        value = assignments()[name]
        if isinstance(value, ast.Subscript) and ast.unparse(value.value) == "Annotated" and isinstance(value.slice, ast.Tuple):
            value = value.slice.elts[0]
        if not name.startswith("Async"):
            lines.append(f"{name} = {type_text(value)}\n")
    return f"## Type aliases\n\n```python\n{''.join(lines)}```\n"


def render() -> str:
    exported = exported_definitions()
    internal = {"Runner": public_definitions("_runner")["Runner"], "Handle": public_definitions("_transport")["Handle"]}
    entries = list(module_entries("Functions", {name: node for name, node in exported.items() if isinstance(node, Function)}))
    for name in dict.fromkeys([*LEADING_CLASSES, *exported]):
        if isinstance(definition := exported[name], ast.ClassDef):
            entries += class_entries(definition, "##", internal)
    for module in sorted(path.stem for path in PACKAGE.glob("[a-z]*.py")):
        definitions = public_definitions(module)
        if module == "errors":
            # Its functions only serve the library.
            definitions = {name: node for name, node in definitions.items() if isinstance(node, ast.ClassDef)}
        entries += module_entries(f"Module `mcp_v8.{module}`", definitions)
    return "\n".join([*entries, aliases("\n".join(entries))])
