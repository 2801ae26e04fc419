"""Extends pickle to what a session defines itself, and refuses what pickle would change silently."""

import abc
import collections
import enum
import functools
import importlib.util
import io
import marshal
import pickle
import sys
import types
import typing
from collections.abc import Callable
from contextlib import suppress
from typing import IO, Any

import _move_rebuild as rebuild

Reduction = tuple[Any, ...]

PROTOCOL = 5
# Their classes add no state to an instance.
MIXIN_MODULES = ("abc", "typing", "collections.abc")
RUNTIME_MODULES = ("_mcp_v8", "pyodide", "_pyodide")
NUMPY_VIEWS = "_mcp_v8.numpy_view"
# The runtime replaces functions in these modules, and `types` has the classes that have no name of their own.
FALLBACK_MODULES = ("builtins", "types", "time", "random", "numpy.random", "asyncio", "os", "subprocess", "typing")
# These metaclasses keep everything in the class's own attributes.
PLAIN_METACLASSES = (type, abc.ABCMeta, enum.EnumType, type(typing.Protocol), type(vars(typing)["_TypedDict"]))
FUNCTION_FIELDS = ("__name__", "__qualname__", "__module__", "__doc__", "__defaults__", "__kwdefaults__", "__type_params__")
IMPLIED_CLASS_FIELDS = {"__module__", "__slots__", "_abc_impl", "__annotate__", "__annotate_func__", "__annotations_cache__"}
# Generated functions, such as those of a named tuple, have a small namespace of their own.
PRIVATE_NAMESPACE_ITEMS_MAX = 8


class UnfaithfulError(Exception):
    """The value cannot be copied faithfully. The message is a noun phrase."""

    def __init__(self, description: str, culprit: object) -> None:
        super().__init__(description)
        self.culprit = culprit


class Call:
    """Is loaded as the result of a call."""

    def __init__(self, function: Callable[..., object], *arguments: object) -> None:
        self.reduction: Reduction = function, arguments

    def __reduce__(self) -> Reduction:
        return self.reduction


def _is_importable(value: object) -> bool:
    module = str(getattr(value, "__module__", None))
    if module == "__main__" or module.startswith(RUNTIME_MODULES):
        return False
    found: object = sys.modules.get(module)
    for name in str(getattr(value, "__qualname__", "?")).split("."):
        found = getattr(found, name, None)
    return found is value


def _annotations_of(definition: object) -> dict[str, object]:
    """They are evaluated lazily, by a function that refers to the whole scope of the definition."""
    annotationlib = importlib.import_module("annotationlib")
    try:
        return dict(annotationlib.get_annotations(definition))
    except Exception:
        return dict(annotationlib.get_annotations(definition, format=annotationlib.Format.STRING))


class SessionPickler(pickle.Pickler):
    def __init__(self, file: IO[bytes], missing_modules: dict[str, str], save_database: Callable[[Any], str]) -> None:
        super().__init__(file, protocol=PROTOCOL)
        # The modules that loading will import.
        self.modules: set[str] = set()
        # The functions whose cached results are dropped, because the cache cannot be read.
        self.emptied_caches: set[str] = set()
        self._missing_modules = missing_modules
        self._save_database = save_database
        self._names: dict[str, dict[int, str]] = {}
        self._variables = {id(value) for value in vars(sys.modules["__main__"]).values()}

    def reducer_override(self, value: Any) -> Any:
        kind = type(value)
        if kind is Call:
            return NotImplemented
        if isinstance(value, types.ModuleType):
            is_loaded = sys.modules.get(value.__name__) is value or kind.__module__ == NUMPY_VIEWS
            if not is_loaded or value.__name__.startswith(RUNTIME_MODULES):
                raise UnfaithfulError("a module that cannot be imported again", value)
            return rebuild.user_module, (self._require(value.__name__, value),)
        if kind.__module__ == NUMPY_VIEWS:
            return rebuild.user_attribute, (self._require(value._location[0], value), value._location[1])
        if kind in (types.FunctionType, types.BuiltinFunctionType, type(functools.cache(id))) or isinstance(value, type):
            return self._reduce_definition(value)
        if kind is types.MethodType and not isinstance(value.__func__, types.FunctionType):
            return NotImplemented
        if reducer := _REDUCERS.get(kind):
            return reducer(value)
        return self._reduce_instance(value)

    def _require(self, module: str, value: object) -> str:
        if reason := self._missing_modules.get(module):
            raise UnfaithfulError(f"a part of the module {module}, which {reason}", value)
        self.modules.add(module)
        return module

    def _find(self, value: object, modules: tuple[str, ...]) -> tuple[str, str] | None:
        """Looks for a module's attribute that is the value itself, such as a sentinel."""
        for module in modules:
            if module == "__main__" or module.startswith(RUNTIME_MODULES) or not isinstance(sys.modules.get(module), types.ModuleType):
                continue
            if module not in self._names:
                # `builtins._` is the last result.
                self._names[module] = {id(item): name for name, item in vars(sys.modules[module]).items() if name != "_"}
            if name := self._names[module].get(id(value)):
                return self._require(module, value), name
        return None

    def _reduce_definition(self, value: Any) -> Any:
        if _is_importable(value):
            self._require(value.__module__, value)
            return NotImplemented
        if place := self._find(value, (str(value.__module__), *FALLBACK_MODULES)):
            return rebuild.attribute_of, place
        if isinstance(value, types.FunctionType):
            return self._reduce_function(value)
        if isinstance(value, type):
            return _reduce_class(value)
        if isinstance(value, types.BuiltinFunctionType):
            return NotImplemented
        if value.cache_info().currsize > 0:
            self.emptied_caches.add(value.__name__)
        return rebuild.make_cached, (value.__wrapped__, value.cache_parameters())

    def _reduce_function(self, function: types.FunctionType) -> Reduction:
        module = str(function.__globals__.get("__name__"))
        namespace: object = {name: value for name, value in function.__globals__.items() if name != "__builtins__"}
        if module.startswith(RUNTIME_MODULES):
            raise UnfaithfulError("a function of the runtime", function)
        if module in sys.modules and vars(sys.modules[module]) is function.__globals__:
            namespace = Call(rebuild.namespace_of, self._require(module, function))
        elif len(function.__globals__) > PRIVATE_NAMESPACE_ITEMS_MAX or "__spec__" in function.__globals__:
            raise UnfaithfulError("a function of a script, or of a module that has since been replaced", function)
        fields = {name: getattr(function, name) for name in FUNCTION_FIELDS} | {"__annotations__": _annotations_of(function)}
        arguments = function.__code__, namespace, function.__closure__
        return rebuild.make_function, arguments, (fields, vars(function)), None, None, rebuild.fill_function

    def _reduce_instance(self, value: Any) -> Any:
        kind = type(value)
        module = str(kind.__module__)
        if isinstance(value, enum.Enum):
            return NotImplemented if _is_importable(kind) else _reduce_member(value)
        if module.partition(".")[0] == "numpy" and kind.__name__ in ("ndarray", "memmap"):
            return self._reduce_array(value)
        is_session_class = rebuild.is_session_module(sys.modules.get(module))
        if kind is object or module.startswith(RUNTIME_MODULES):
            place = self._find(value, ("builtins", *(name for name, item in list(sys.modules.items()) if rebuild.is_session_module(item))))
        else:
            place = None if module == "builtins" else self._find(value, (module,))
        if place and is_session_class and hasattr(value, "__dict__"):
            return rebuild.attribute_of, place, dict(vars(value)), None, None, rebuild.replace_attributes
        if place:
            return rebuild.attribute_of, place
        if description := self._describe_handle(value):
            raise UnfaithfulError(description, value)
        if module == "logging" and isinstance(value, sys.modules["logging"].Logger):
            return _reduce_logger(value)
        if module.partition(".")[0] == "pandas" and _shares_blocks(value):
            return _with_attributes(value, (rebuild.identity, (value.copy(deep=True),)))
        return _reduce_own_instance(value) or _with_attributes(value, None)

    def _describe_handle(self, value: object) -> str | None:
        kind = type(value)
        sqlite = sys.modules.get("sqlite3")
        if sqlite and isinstance(value, sqlite.Connection):
            return self._save_database(value)
        if isinstance(value, types.GeneratorType | types.AsyncGeneratorType | types.CoroutineType):
            return "a generator or coroutine"
        if isinstance(value, io.IOBase) and not isinstance(value, io.StringIO | io.BytesIO):
            return "a file object"
        if kind.__module__.startswith(RUNTIME_MODULES):
            return f"an instance of {kind.__name__}, which belongs to the runtime"
        return None

    def _reduce_array(self, array: Any) -> Any:
        """Pickle would give a view its own copy of the memory."""
        numpy = sys.modules["numpy"]
        if type(array) is not numpy.ndarray:
            raise UnfaithfulError("a mapped file", array)
        root = array
        while isinstance(root.base, numpy.ndarray):
            root = root.base
        memory = root.base.obj if isinstance(root.base, memoryview) else root.base
        if isinstance(memory, bytearray) and id(memory) in self._variables and array.size > 0:
            offset = array.__array_interface__["data"][0] - numpy.frombuffer(memory, "u1").__array_interface__["data"][0]
            return rebuild.make_view, (memory, array.dtype, offset, array.shape, array.strides, array.flags.writeable)
        if root is array or array.size == 0:
            return NotImplemented
        if type(root) is not numpy.ndarray or root.dtype.hasobject or not (root.flags.c_contiguous or root.flags.f_contiguous):
            if id(root) in self._variables and array.flags.writeable:
                raise UnfaithfulError("a view that would no longer share its array's memory", array)
            return NotImplemented
        offset = array.__array_interface__["data"][0] - root.__array_interface__["data"][0]
        return rebuild.make_view, (root, array.dtype, offset, array.shape, array.strides, array.flags.writeable)


def _is_own(owner: type) -> bool:
    """Whether the session's cells or files have defined a class."""
    return owner.__module__ == "__main__" or rebuild.is_session_module(sys.modules.get(owner.__module__))


def _has_own_reduction(kind: type) -> bool:
    return any("__reduce__" in vars(owner) for owner in kind.__mro__[:-1])


def _decides_itself(kind: type) -> bool:
    """Whether the session has written how a class is unpickled."""
    return any({"__reduce__", "__reduce_ex__", "__setstate__"} & vars(owner).keys() for owner in filter(_is_own, kind.__mro__))


def _fields_of(value: object) -> dict[tuple[type, str], object]:
    """The values of the slots that the session's classes declare, and an exception's causes."""
    fields: dict[tuple[type, str], object] = {}
    for owner in filter(_is_own, type(value).__mro__):
        for name, slot in vars(owner).items():
            if isinstance(slot, types.MemberDescriptorType):
                with suppress(AttributeError):
                    fields[owner, name] = slot.__get__(value)
    if isinstance(value, BaseException):
        fields |= {(BaseException, name): getattr(value, name) for name in ("args", "__cause__", "__context__", "__suppress_context__")}
    return fields


def _reduce_own_instance(value: Any) -> Reduction | None:
    """Pickle would run the class's `__new__`, `__init__` or `__setitem__` again, and obey a `__getstate__` that omits fields."""
    classes = type(value).__mro__
    own = list(filter(_is_own, classes))
    if not own or _decides_itself(type(value)):
        return None
    base: Any = next(owner for owner in classes if owner not in own and owner.__module__ not in MIXIN_MODULES)
    arguments: tuple[object, ...] = ()
    contents: tuple[tuple[object, ...], list[object]] | None = None
    if base in (dict, collections.OrderedDict, collections.Counter, collections.defaultdict):
        contents = ((value.default_factory,) if base is collections.defaultdict else ()), list(base.items(value))
        base = dict if base is collections.Counter else base
    elif base in (list, set, collections.deque):
        contents = (list(base.__iter__(value)), *([value.maxlen] if base is collections.deque else [])), []
    elif base in (tuple, str, bytes, int, float):
        arguments = base.__getnewargs__(value)
    elif base is not object and not (base.__module__ == "builtins" and _is_plain_error(base)):
        return None
    state = base, contents, _attributes_of(value), _fields_of(value)
    return rebuild.make_instance, (base, type(value), arguments), state, None, None, rebuild.fill_instance


def _is_plain_error(base: type) -> bool:
    """Other exceptions have fields that only their constructor sets."""
    return issubclass(base, BaseException) and base.__basicsize__ == BaseException.__basicsize__


def _attributes_of(value: object) -> dict[str, object]:
    try:
        return dict(object.__getattribute__(value, "__dict__"))
    except AttributeError:
        return {}


def _with_attributes(value: Any, reduction: Reduction | None) -> Any:
    """Many classes pickle only their own state, and drop what a subclass or the session has added."""
    kind = type(value)
    attributes = _attributes_of(value)
    if "_mgr" in attributes:
        attributes = {name: item for name, item in attributes.items() if not name.startswith("_")}
    elif not (_is_own(kind) or kind is collections.Counter) or _decides_itself(kind) or not _has_own_reduction(kind):
        attributes = {}
    fields = _fields_of(value) if isinstance(value, BaseException) else {}
    if not attributes and not fields:
        return reduction or NotImplemented
    inner = Call(rebuild.identity)
    create, *rest = reduction or value.__reduce_ex__(PROTOCOL)
    # Pickle accepts `copyreg.__newobj__` only for an instance of the class.
    inner.reduction = functools.partial(create), *rest
    return rebuild.identity, (inner,), (None, None, attributes, fields), None, None, rebuild.fill_instance


def _reduce_logger(logger: Any) -> Reduction:
    """Pickle stores only a logger's name."""
    if logger.handlers:
        raise UnfaithfulError("a logger with handlers", logger)
    state = {name: getattr(logger, name) for name in ("level", "propagate", "disabled", "filters")}
    return *logger.__reduce__(), state, None, None, rebuild.fill_logger


def _shares_blocks(value: Any) -> bool:
    """pandas copies shared data before a write, but pickle drops the record of who shares it."""
    manager = vars(value).get("_mgr") if hasattr(value, "__dict__") else None
    return manager is not None and any(block.refs.has_reference() for block in manager.blocks)


def _reduce_class(owner: type) -> Reduction:
    metaclass = type(owner)
    is_plain = all(base in PLAIN_METACLASSES or base is object or not _is_importable(base) for base in metaclass.__mro__)
    if not is_plain or owner.__flags__ & rebuild.IMMUTABLE_TYPE_FLAG or owner.__module__.startswith(RUNTIME_MODULES):
        raise UnfaithfulError(f"the class {owner.__name__}, which a library has built", owner)
    attributes = {
        name: value
        for name, value in vars(owner).items()
        if name not in IMPLIED_CLASS_FIELDS
        and not (isinstance(value, types.MemberDescriptorType | types.GetSetDescriptorType) and value.__objclass__ is owner)
    }
    if annotations := _annotations_of(owner):
        attributes["__annotations__"] = annotations
    namespace = {name: vars(owner)[name] for name in ("__module__", "__slots__") if name in vars(owner)}
    namespace["__qualname__"] = owner.__qualname__
    # The other attributes may hold instances, which need `__hash__` and `__setstate__` when they are loaded.
    methods = {name: attributes.pop(name) for name in list(attributes) if isinstance(attributes[name], types.FunctionType)}
    steps = [Call(rebuild.fill_class, owner, methods), Call(rebuild.fill_class, owner, attributes)]
    if isinstance(owner, abc.ABCMeta):
        registered = [reference() for reference in vars(abc)["_get_dump"](owner)[0]]
        steps.append(Call(rebuild.register_subclasses, owner, registered))
    return rebuild.make_class, (metaclass, owner.__name__, owner.__bases__, namespace), steps, None, None, rebuild.ignore


def _reduce_member(member: Any) -> Reduction:
    base = member._member_type_
    arguments = () if base is object else base.__getnewargs__(member)
    return rebuild.make_instance, (base, type(member), arguments), vars(member), None, None, rebuild.replace_attributes


def _reduce_cell(cell: types.CellType) -> Reduction:
    try:
        return rebuild.make_cell, (), (cell.cell_contents,), None, None, rebuild.fill_cell
    except ValueError:
        return rebuild.make_cell, ()


def _reduce_code(code: types.CodeType) -> Reduction:
    place = code.co_filename, code.co_qualname, code.co_firstlineno, code.co_freevars
    return rebuild.make_code, (importlib.util.MAGIC_NUMBER, marshal.dumps(code), *place)


def _reduce_type_variable(variable: Any) -> Reduction:
    options = {name: getattr(variable, f"__{name}__") for name in ("bound", "covariant", "contravariant", "infer_variance")}
    return rebuild.make_type_variable, (variable.__name__, variable.__constraints__, options)


_REDUCERS: dict[type, Callable[[Any], Reduction]] = {
    types.CellType: _reduce_cell,
    types.CodeType: _reduce_code,
    types.MappingProxyType: lambda proxy: (rebuild.make_mapping_proxy, (dict(proxy),)),
    types.MethodType: lambda method: (types.MethodType, (method.__func__, method.__self__)),
    property: lambda accessor: (property, (accessor.fget, accessor.fset, accessor.fdel, accessor.__doc__)),
    staticmethod: lambda method: (staticmethod, (method.__func__,)),
    classmethod: lambda method: (classmethod, (method.__func__,)),
    type(typing.AnyStr): _reduce_type_variable,
}
