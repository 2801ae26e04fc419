"""The functions that the pickled values call. The old engine only names them, and the new one runs them."""

import abc
import functools
import importlib
import importlib.util
import marshal
import sys
import types
import typing
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NoReturn

DIRECTORY = "/tmp/.mcp-v8-move/python"
SESSION_DIRECTORIES = ("/workspace/", "/tmp/")
IMMUTABLE_TYPE_FLAG = 1 << 8
PRIMITIVE_TYPES = (type(None), bool, int, float, complex, str, bytes)
# A larger container is a table or a cache, of which only the length is compared.
MARKED_ITEMS_MAX = 200


class AbsentVariable:
    """Takes the place of a variable that hid a built-in, which code would otherwise get silently."""

    def __init__(self, message: str) -> None:
        self._message = message

    def __repr__(self) -> str:
        return f"<{self._message}>"

    def _fail(self, *_arguments: object, **_keywords: object) -> NoReturn:
        raise NameError(self._message)

    __getattr__ = __call__ = __iter__ = __next__ = __bool__ = __len__ = __getitem__ = __str__ = __enter__ = __exit__ = _fail


def is_session_module(module: object) -> bool:
    return str(vars(module).get("__file__")).startswith(SESSION_DIRECTORIES) if isinstance(module, types.ModuleType) else False


def attributes_of(value: object) -> dict[str, object]:
    try:
        return dict(object.__getattribute__(value, "__dict__"))
    except (AttributeError, TypeError):
        return {}


def mark_of(value: Any, depth: int = 0) -> str:
    """A text that recognises simple data in another heap."""
    kind = type(value)
    if kind in PRIMITIVE_TYPES:
        return repr(value)[:MARKED_ITEMS_MAX]
    if kind in (list, tuple, set, frozenset, dict):
        if depth > 1 or len(value) > MARKED_ITEMS_MAX:
            return f"{len(value)} items"
        marks = [mark_of(item, depth + 1) for item in (value.items() if kind is dict else value)]
        return ",".join(marks if kind in (list, tuple) else sorted(marks))
    # The runtime of each engine wraps other functions.
    return "code" if callable(value) or hasattr(kind, "__get__") else "object"


def contents_mark(value: object) -> str:
    return mark_of(value) + mark_of({name: item for name, item in attributes_of(value).items() if not name.startswith("_")})


def identity(value: object) -> object:
    return value


def ignore(*_values: object) -> None:
    """Sets a state whose parts have had their effect while they were loaded."""


def load_module(name: str) -> types.ModuleType:
    return importlib.import_module(name)


def user_module(name: str) -> object:
    """An import by the session's code gets a view of NumPy, whose default integer has 64 bits."""
    module = load_module(name)
    return sys.modules["_mcp_v8.hooks"].user_views.get(name, module)


def user_attribute(module: str, name: str) -> object:
    return getattr(user_module(module), name)


def namespace_of(module: str) -> dict[str, Any]:
    return vars(load_module(module))


def attribute_of(module: str, name: str) -> object:
    return getattr(load_module(module), name)


def shared_object(module: str, name: str, class_name: str, mark: str | None) -> object:
    """The session may have put the object there, and then a new import has another one."""
    value = attribute_of(module, name)
    if type(value).__name__ != class_name or mark not in (None, contents_mark(value)):
        raise LookupError(f"{module}.{name} has another value after a new import")
    return value


def replace_attributes(instance: object, attributes: dict[str, object]) -> None:
    vars(instance).clear()
    vars(instance).update(attributes)


def make_code(magic: bytes, data: bytes, file: str, qualified_name: str, line: int, free_names: tuple[str, ...]) -> object:
    """Bytecode is exact, but only the same version of Python can run it. Another one compiles the cell again."""
    if magic == importlib.util.MAGIC_NUMBER:
        return marshal.loads(data)
    cells = sys.modules["_mcp_v8.cells"]
    pending = [code for code in cells.compile_lines(cells.sources[file], file) if code]
    found = []
    while pending:
        code = pending.pop()
        pending += [constant for constant in code.co_consts if isinstance(constant, types.CodeType)]
        if (code.co_qualname, code.co_firstlineno, code.co_freevars) == (qualified_name, line, free_names):
            found.append(code)
    [code] = found
    return code


def make_cell() -> types.CellType:
    return types.CellType()


def fill_cell(cell: types.CellType, contents: tuple[object]) -> None:
    [cell.cell_contents] = contents


def make_function(code: types.CodeType, namespace: dict[str, Any], closure: tuple[types.CellType, ...] | None) -> object:
    return types.FunctionType(code, namespace, closure=closure)


def fill_function(function: object, state: tuple[dict[str, object], dict[str, object]]) -> None:
    for name, value in state[0].items():
        setattr(function, name, value)
    vars(function).update(state[1])


def make_cached(function: Callable[..., object], parameters: dict[str, Any]) -> object:
    return functools.lru_cache(**parameters)(function)


@contextmanager
def _without_subclass_hooks(bases: tuple[type, ...]) -> Iterator[None]:
    """Their effects are among the carried values, and must not happen twice."""
    owners = {owner for base in bases for owner in base.__mro__ if not owner.__flags__ & IMMUTABLE_TYPE_FLAG}
    hooks = {owner: vars(owner)["__init_subclass__"] for owner in owners if "__init_subclass__" in vars(owner)}
    for owner in hooks:
        type.__setattr__(owner, "__init_subclass__", classmethod(ignore))
    try:
        yield
    finally:
        for owner, hook in hooks.items():
            type.__setattr__(owner, "__init_subclass__", hook)


def make_class(metaclass: type[type], name: str, bases: tuple[type, ...], namespace: dict[str, object]) -> type:
    with _without_subclass_hooks(bases):
        created: type = type.__new__(metaclass, name, bases, namespace)
    if isinstance(created, abc.ABCMeta):
        vars(abc)["_abc_init"](created)
    return created


def fill_class(owner: type, attributes: dict[str, object]) -> None:
    for name, value in attributes.items():
        type.__setattr__(owner, name, value)


def register_subclasses(owner: abc.ABCMeta, subclasses: list[type]) -> None:
    for subclass in subclasses:
        owner.register(subclass)


def make_instance(base: Any, owner: type, arguments: tuple[object, ...]) -> object:
    """Creates an instance without running its class's own constructor."""
    return base.__new__(owner, *arguments)


def fill_instance(instance: Any, state: tuple[Any, Any, dict[str, object], dict[Any, object]]) -> None:
    """Uses none of the class's own methods, which have had their effect on these contents already."""
    base, contents, attributes, fields = state
    if contents is not None:
        base.__init__(instance, *contents[0])
        for item in contents[1]:
            base.__setitem__(instance, *item)
    if attributes:
        object.__getattribute__(instance, "__dict__").update(attributes)
    for (owner, name), value in fields.items():
        vars(owner)[name].__set__(instance, value)


def fill_logger(logger: Any, state: dict[str, object]) -> None:
    vars(logger).update(state)
    logger.setLevel(state["level"])


def make_handler(owner: type) -> object:
    """The state of a handler includes its lock, which cannot be pickled."""
    handler: Any = object.__new__(owner)
    sys.modules["logging"].Handler.__init__(handler)
    return handler


def make_type_variable(name: str, constraints: tuple[object, ...], options: dict[str, Any]) -> object:
    return vars(typing)["TypeVar"](name, *constraints, **options)


def make_mapping_proxy(mapping: Any) -> object:
    return types.MappingProxyType(mapping)


def make_view(root: Any, dtype: object, offset: int, shape: tuple[int, ...], strides: tuple[int, ...], is_writable: bool) -> object:
    memory = root if isinstance(root, bytearray) else root.ravel("K").view("u1")
    view = sys.modules["numpy"].ndarray(shape, dtype, memory, offset, strides)
    view.flags.writeable = is_writable and view.flags.writeable
    return view
