"""Extends pickle to what a session defines itself, and refuses what pickle would change silently."""

import abc
import collections
import enum
import functools
import gc
import importlib.util
import io
import marshal
import pickle
import sys
import types
import typing
from collections.abc import Callable, Container
from contextlib import suppress
from typing import IO, Any

import _move_rebuild as rebuild

Reduction = tuple[Any, ...]
Result = typing.TypeVar("Result")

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
# The reducers here and the tests cover how these pickle themselves. All other libraries are checked.
TRUSTED_PACKAGES = ("numpy", "pandas")
PICKLING_METHODS = {"__reduce__", "__reduce_ex__", "__getstate__", "__setstate__", "__getnewargs__", "__getnewargs_ex__", "__new__"}
CONTAINER_TYPES = (dict, list, set)
# Pickle turns these into iterators over a copy of the remaining items.
SNAPSHOT_ITERATORS = {type(iter(view)) for view in ({0: 0}, {0: 0}.values(), {0: 0}.items(), {0}, collections.OrderedDict(a=0))}
# Generated functions, such as those of a named tuple, have a small namespace of their own.
PRIVATE_NAMESPACE_ITEMS_MAX = 8


def _cached(function: Callable[[type], Result]) -> Callable[[type], Result]:
    """`functools.cache` for a question about a class, which its annotations do not accept."""
    return functools.cache(function)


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


class Plan:
    """What all attempts to write the values have in common."""

    def __init__(self, missing_modules: dict[str, str], save_database: Callable[[Any], str]) -> None:
        self.missing_modules = missing_modules
        self.save_database = save_database
        self.variables = {id(value) for value in vars(sys.modules["__main__"]).values()}
        # The objects that libraries share with everyone, such as `sys.path`, each with its module and name.
        self.shared: dict[int, tuple[object, str, str]] = {}
        # The objects that are copied field by field, because their own pickling changes them.
        self.by_fields: set[int] = set()
        # Those that cannot be copied in either way, with the reasons.
        self.refused: dict[int, str] = {}
        # What the session has put into modules. A new import does not have it there.
        self.patches: set[int] = set()
        self.names: dict[str, dict[int, str]] = {}

    def add_shared(self, name: str, module: types.ModuleType) -> None:
        for key, value in list(vars(module).items()):
            kind = type(value)
            if not (_is_stateful(kind) or (key == "SUPPRESS" and name == "argparse")):
                continue
            if not isinstance(key, str) or key.startswith(("__", "last_")) or name == "builtins" or id(value) in self.patches:
                continue
            known = self.shared.get(id(value))
            # A public place is more likely to exist in another version.
            if known is None or _privacy(name, key) < _privacy(*known[1:]):
                self.shared[id(value)] = value, name, key


@_cached
def _is_stateful(kind: type) -> bool:
    """Whether the identity of a library's instance matters, and no other reducer keeps it."""
    if kind is object or kind in CONTAINER_TYPES:
        return True
    is_handled = kind.__module__ in ("logging", "typing") or issubclass(kind, enum.Enum | types.ModuleType) or _is_own(kind)
    return kind.__dictoffset__ != 0 and not is_handled and not any("__call__" in vars(owner) for owner in kind.__mro__)


def _privacy(module: str, name: str) -> tuple[int, int]:
    return f".{module}.{name}".count("._"), len(module)


class SessionPickler(pickle.Pickler):
    def __init__(self, file: IO[bytes], plan: Plan, watched: Container[int] = ()) -> None:
        super().__init__(file, protocol=PROTOCOL)
        # The modules that loading will import.
        self.modules: set[str] = set()
        # The functions whose cached results are dropped, because the cache cannot be read.
        self.emptied_caches: set[str] = set()
        # The objects that have decided themselves what is written.
        self.self_pickled: dict[int, object] = {}
        # The number of references to each of `watched` that were written.
        self.found: collections.Counter[int] = collections.Counter()
        self._copied_blocks: list[object] = []
        self._plan = plan
        self._watched = watched
        self._shared = plan.shared

    def persistent_id(self, value: object) -> Call | None:
        """Unlike `reducer_override`, this is called for strings, lists and dictionaries too."""
        key = id(value)
        if key in self._watched:
            self.found[key] += 1
        if key not in self._shared:
            return None
        _, module, name = self._shared[key]
        may_be_replaced = module != "sys" and (type(value) in CONTAINER_TYPES or key in self._plan.variables)
        mark = rebuild.contents_mark(value) if may_be_replaced else None
        return Call(rebuild.shared_object, self._require(module, value), name, type(value).__name__, mark)

    def is_fixed(self, value: Any) -> bool:
        """Whether loading a value finds or changes an existing object, or repeats a definition."""
        kind = type(value)
        if id(value) in self._shared or isinstance(value, type | types.FunctionType | types.ModuleType | enum.Enum):
            return True
        return kind.__module__ in (NUMPY_VIEWS, "logging") or (kind.__module__ != "builtins" and self._place_of(value) is not None)

    def is_detached_array(self, value: object) -> bool:
        """Whether an array shares the memory of a DataFrame that was written as a copy."""
        numpy = sys.modules.get("numpy")
        if numpy is None or type(value) is not numpy.ndarray:
            return False
        return any(type(block) is numpy.ndarray and numpy.may_share_memory(block, value) for block in self._copied_blocks)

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
        if reason := self._plan.missing_modules.get(module):
            raise UnfaithfulError(f"a part of the module {module}, which {reason}", value)
        self.modules.add(module)
        return module

    def _find(self, value: object, modules: tuple[str, ...]) -> tuple[str, str] | None:
        """Looks for a module's attribute that is the value itself, such as a sentinel."""
        for module in modules if id(value) not in self._plan.patches else ():
            if module == "__main__" or module.startswith(RUNTIME_MODULES) or not isinstance(sys.modules.get(module), types.ModuleType):
                continue
            if module not in self._plan.names:
                # `builtins._` is the last result.
                self._plan.names[module] = {id(item): name for name, item in vars(sys.modules[module]).items() if name != "_"}
            if name := self._plan.names[module].get(id(value)):
                return self._require(module, value), name
        return None

    def _reduce_definition(self, value: Any) -> Any:
        # A wrapper can have the name and place of the function that it replaces.
        is_wrapper = id(value) in self._plan.patches and hasattr(value, "__wrapped__")
        if _is_importable(value) and not is_wrapper:
            self._require(value.__module__, value)
            return NotImplemented
        if place := self._find(value, (str(value.__module__), *FALLBACK_MODULES)):
            return rebuild.attribute_of, place
        if isinstance(value, types.FunctionType):
            return self._reduce_function(value)
        if isinstance(value, type):
            return _reduce_class(value)
        if isinstance(value, types.BuiltinFunctionType):
            if isinstance(value.__self__, types.ModuleType):
                # The session has replaced it. Patches are applied after all values are loaded.
                return rebuild.attribute_of, (self._require(value.__self__.__name__, value), value.__name__)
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
        logging = sys.modules.get("logging")
        if logging and isinstance(value, logging.Logger):
            return _reduce_logger(value)
        is_session_class = rebuild.is_session_module(sys.modules.get(module))
        place = self._place_of(value)
        if place and is_session_class and hasattr(value, "__dict__"):
            return rebuild.attribute_of, place, dict(vars(value)), None, None, rebuild.replace_attributes
        if place:
            return rebuild.attribute_of, place
        if description := self._describe_handle(value):
            raise UnfaithfulError(description, value)
        if logging and isinstance(value, logging.Handler):
            return _reduce_handler(value)
        if module.partition(".")[0] == "pandas" and _shares_blocks(value):
            self._copied_blocks += [block.values for block in value._mgr.blocks]
            copy = value.copy(deep=True)
            copy._mgr.axes = list(value._mgr.axes)
            return _with_attributes(value, (rebuild.identity, (copy,)))
        if reason := self._plan.refused.get(id(value)):
            raise UnfaithfulError(reason, value)
        is_distrusted = id(value) in self._plan.by_fields
        is_plain_own = any(map(_is_own, kind.__mro__)) and not _decides_itself(kind)
        if (is_distrusted or is_plain_own) and (reduction := _reduce_by_fields(value, is_distrusted)):
            return reduction
        if is_distrusted:
            raise UnfaithfulError("an object with state outside its fields", value)
        if _pickles_itself(kind):
            self.self_pickled[id(value)] = value
        return _with_attributes(value, None)

    def _place_of(self, value: object) -> tuple[str, str] | None:
        module = str(type(value).__module__)
        if type(value) is object or module.startswith(RUNTIME_MODULES):
            own = (name for name, item in list(sys.modules.items()) if rebuild.is_session_module(item))
            return self._find(value, ("builtins", *own))
        return None if module == "builtins" else self._find(value, (module,))

    def _describe_handle(self, value: object) -> str | None:
        kind = type(value)
        sqlite = sys.modules.get("sqlite3")
        if sqlite and isinstance(value, sqlite.Connection):
            return self._plan.save_database(value)
        if isinstance(value, types.GeneratorType | types.AsyncGeneratorType | types.CoroutineType):
            return "a generator or coroutine"
        if kind in SNAPSHOT_ITERATORS:
            return "an iterator over a dictionary or set"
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
        if isinstance(memory, bytearray) and id(memory) in self._plan.variables and array.size > 0:
            offset = array.__array_interface__["data"][0] - numpy.frombuffer(memory, "u1").__array_interface__["data"][0]
            return rebuild.make_view, (memory, array.dtype, offset, array.shape, array.strides, array.flags.writeable)
        if root is array or array.size == 0:
            return NotImplemented
        if type(root) is not numpy.ndarray or root.dtype.hasobject or not (root.flags.c_contiguous or root.flags.f_contiguous):
            if id(root) in self._plan.variables and array.flags.writeable:
                raise UnfaithfulError("a view that would no longer share its array's memory", array)
            return NotImplemented
        offset = array.__array_interface__["data"][0] - root.__array_interface__["data"][0]
        return rebuild.make_view, (root, array.dtype, offset, array.shape, array.strides, array.flags.writeable)


@_cached
def _is_own(owner: type) -> bool:
    """Whether the session's cells or files have defined a class."""
    return owner.__module__ == "__main__" or rebuild.is_session_module(sys.modules.get(owner.__module__))


def _has_own_reduction(kind: type) -> bool:
    return any("__reduce__" in vars(owner) for owner in kind.__mro__[:-1])


def _decides_itself(kind: type) -> bool:
    """Whether the session has written how a class is unpickled."""
    return any({"__reduce__", "__reduce_ex__", "__setstate__"} & vars(owner).keys() for owner in filter(_is_own, kind.__mro__))


@_cached
def _pickles_itself(kind: type) -> bool:
    """Whether a class that has fields can leave some out, or runs its own code when it is loaded."""
    if kind.__flags__ & rebuild.IMMUTABLE_TYPE_FLAG or str(kind.__module__).partition(".")[0] in (*TRUSTED_PACKAGES, "typing"):
        return False
    # Their fields cannot change, and are all that they write.
    if issubclass(kind, tuple) and hasattr(kind, "_fields") and kind.__dictoffset__ == 0:
        return False
    return issubclass(kind, CONTAINER_TYPES) or any(PICKLING_METHODS & vars(owner).keys() for owner in kind.__mro__[:-1])


@_cached
def _slots_in(kind: type) -> list[tuple[type, str, Any]]:
    owners = [owner for owner in kind.__mro__ if "__slots__" in vars(owner)]
    return [(owner, name, slot) for owner in owners for name, slot in vars(owner).items() if isinstance(slot, types.MemberDescriptorType)]


def slots_of(value: object) -> dict[tuple[type, str], object]:
    """The values of the slots that classes in Python declare, and an exception's causes."""
    fields: dict[tuple[type, str], object] = {}
    for owner, name, slot in _slots_in(type(value)):
        with suppress(AttributeError):
            fields[owner, name] = slot.__get__(value)
    if isinstance(value, BaseException):
        fields |= {(BaseException, name): getattr(value, name) for name in ("args", "__cause__", "__context__", "__suppress_context__")}
    return fields


def _reduce_by_fields(value: Any, includes_libraries: bool) -> Reduction | None:
    """Pickle would run the class's `__new__`, `__init__` or `__setitem__` again, and obey a `__getstate__` that omits fields."""
    classes = type(value).__mro__
    if includes_libraries:
        # A stored hash would be wrong in another engine.
        if any(name.endswith("hash") for name in (*rebuild.attributes_of(value), *(name for _, name in slots_of(value)))):
            return None
        base: Any = next(owner for owner in classes if owner.__flags__ & rebuild.IMMUTABLE_TYPE_FLAG or not _is_python_class(owner))
    else:
        base = next(owner for owner in classes if not _is_own(owner) and owner.__module__ not in MIXIN_MODULES)
    base = object if base is typing.Generic else base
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
    state = base, contents, rebuild.attributes_of(value), slots_of(value)
    return rebuild.make_instance, (base, type(value), arguments), state, None, None, rebuild.fill_instance


def _is_plain_error(base: type) -> bool:
    """Other exceptions have fields that only their constructor sets."""
    return issubclass(base, BaseException) and base.__basicsize__ == BaseException.__basicsize__


def _is_python_class(owner: type) -> bool:
    return "__firstlineno__" in vars(owner) or "__slots__" in vars(owner) or _is_own(owner)


def _with_attributes(value: Any, reduction: Reduction | None) -> Any:
    """Many classes pickle only their own state, and drop what a subclass or the session has added."""
    kind = type(value)
    attributes = rebuild.attributes_of(value)
    if "_mgr" in attributes:
        attributes = {name: item for name, item in attributes.items() if not name.startswith("_")}
    elif not (_is_own(kind) or kind is collections.Counter) or _decides_itself(kind) or not _has_own_reduction(kind):
        attributes = {}
    fields = slots_of(value) if isinstance(value, BaseException) else {}
    if not attributes and not fields:
        return reduction or NotImplemented
    inner = Call(rebuild.identity)
    create, *rest = reduction or value.__reduce_ex__(PROTOCOL)
    # Pickle accepts `copyreg.__newobj__` only for an instance of the class.
    inner.reduction = functools.partial(create), *rest
    return rebuild.identity, (inner,), (None, None, attributes, fields), None, None, rebuild.fill_instance


def _reduce_logger(logger: Any) -> Reduction:
    """Pickle stores only a logger's name."""
    state = {name: getattr(logger, name) for name in ("level", "propagate", "disabled", "filters", "handlers")}
    # The new engine's runtime adds its own.
    if logger.filters and all(str(getattr(entry, "__module__", "")).startswith(RUNTIME_MODULES) for entry in logger.filters):
        del state["filters"]
    return *logger.__reduce__(), state, None, None, rebuild.fill_logger


def _reduce_handler(handler: Any) -> Reduction:
    attributes = {name: value for name, value in vars(handler).items() if name != "lock"}
    stream = attributes.get("stream")
    if isinstance(handler, sys.modules["logging"].FileHandler):
        # It opens its file again for the next record.
        attributes |= {"stream": None, "mode": "a"}
    for name in "stdout", "stderr":
        if stream is getattr(sys, name) and not isinstance(stream, io.StringIO):
            attributes["stream"] = Call(rebuild.attribute_of, "sys", name)
    return rebuild.make_handler, (type(handler),), (None, None, attributes, {}), None, None, rebuild.fill_instance


def _reduce_mapping_proxy(proxy: Any) -> Reduction:
    """It shows later changes of its mapping. Only a class may hold the real mapping of its attributes."""
    [mapping] = gc.get_referents(proxy)
    return rebuild.make_mapping_proxy, (dict(proxy) if "__module__" in proxy else mapping,)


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
    types.MappingProxyType: _reduce_mapping_proxy,
    types.MethodType: lambda method: (types.MethodType, (method.__func__, method.__self__)),
    property: lambda accessor: (property, (accessor.fget, accessor.fset, accessor.fdel, accessor.__doc__)),
    staticmethod: lambda method: (staticmethod, (method.__func__,)),
    classmethod: lambda method: (classmethod, (method.__func__,)),
    type(typing.AnyStr): _reduce_type_variable,
}
