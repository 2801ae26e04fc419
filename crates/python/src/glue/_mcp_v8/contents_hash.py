"""Hashes values with everything that they refer to, so that two heaps can be compared. It names what it cannot read.

An object of a library counts with the state that it would give to `pickle`, which leaves out its caches. This runs
only in forks that are discarded.
"""

import copyreg
import gc
import io
import marshal
import re
import sys
import types
from _blake2 import blake2b
from collections.abc import Iterable
from itertools import batched, chain
from typing import Any

# The work for all variables of a heap. A step is one value, and takes a few microseconds.
STEPS_MAX = 4_000_000
BYTES_PER_STEP = 512
BATCH_ITEMS = 1024
BATCH_STEPS = BATCH_ITEMS // 16
# The latest version that writes equal values alike, whether or not they are shared or interned.
MARSHAL_VERSION = 2
PICKLE_PROTOCOL = 4
MODULE_ATTRIBUTES = frozenset(
    {"__annotate__", "__annotations__", "__builtins__", "__cached__", "__conditional_annotations__", "__doc__", "__file__"}
    | {"__loader__", "__name__", "__package__", "__path__", "__spec__", "__warningregistry__"}
)

_CLASS_CACHES = frozenset({"__annotations_cache__", "__dict__", "__firstlineno__", "__slotnames__", "__weakref__", "_abc_impl"})
_ATOMS = frozenset({types.NoneType, types.EllipsisType, bool, int, float, complex, str, bytes})
_FRAMES = {types.GeneratorType: "gi_frame", types.CoroutineType: "cr_frame", types.AsyncGeneratorType: "ag_frame"}
# Types whose state is the objects that they refer to.
_WRAPPERS: tuple[type, ...] = (
    *(types.CellType, types.MappingProxyType, types.MethodType, classmethod, property, staticmethod),
    *(type({}.keys()), type({}.values()), type({}.items())),
)
_main = sys.modules["__main__"]


class _TooLargeError(Exception):
    """The value needs more than its share of the work."""


def hash_values(values: Iterable[object]) -> list[dict[str, str]]:
    """Returns the fields `hash` and `unhashed` of host.d.ts for each value."""
    steps_left = STEPS_MAX
    hashes = []
    for value in values:
        # A huge value leaves work for the others.
        walk = _Walk(steps_left * 3 // 4)
        try:
            hashes.append({"hash": walk.run(value), "unhashed": walk.unhashed})
        except _TooLargeError, MemoryError:
            hashes.append({"unhashed": "too much data"})
        steps_left -= walk.steps
    return hashes


def _is_users(module: object) -> bool:
    file = vars(module).get("__file__") if type(module) is types.ModuleType else None
    return module is _main or (type(file) is str and file.startswith(("/workspace/", "/tmp/", "/mnt/")) and "/site-packages/" not in file)


def _is_users_class(kind: type) -> bool:
    return _is_users(sys.modules.get(kind.__module__))


def _is_exported(module_name: object, name: str, value: object) -> bool:
    module = sys.modules.get(module_name) if type(module_name) is str else None
    return module is not None and not _is_users(module) and vars(module).get(name) is value


def _is_library_function(value: Any) -> bool:
    """Includes a method such as `random.randint`, whose hidden generator is the module's state."""
    name = getattr(value, "__name__", "")
    owner = getattr(value, "__self__", None)
    return _is_exported(getattr(value, "__module__", None), name, value) or _is_exported(type(owner).__module__, name, value)


def _library_class(module: str, name: str) -> Any:
    """Does not import the module: until something does, no instance exists."""
    return getattr(sys.modules.get(module), name, ())


def _attributes(value: object) -> list[object]:
    """The dictionary and the slots of an instance, without calling its methods."""
    found: list[object] = [object.__getattribute__(value, "__dict__")] if type(value).__dictoffset__ else []
    for base in type(value).__mro__:
        for name, slot in vars(base).items() if "__slots__" in vars(base) else ():
            if type(slot) is types.MemberDescriptorType:
                try:
                    found += name, slot.__get__(value)
                except AttributeError:
                    continue
    return found


def _pandas_values(column: Any) -> object:
    return column.to_numpy() if isinstance(column.dtype, _library_class("numpy", "dtype")) else column.array


class _Walk:
    """Visits the objects of one value breadth first, and writes a reference to each as its position in that order."""

    def __init__(self, steps_max: int) -> None:
        self.steps = 0
        self.unhashed = ""
        self._steps_max = steps_max
        self._hash = blake2b(digest_size=16)
        # The namespace holds variables, which are compared by themselves.
        self._positions = {id(vars(_main)): -1}
        # Also keeps temporary objects alive, so that their ids are not reused.
        self._queue: list[object] = []

    def run(self, root: object) -> str:
        self._items((root,))
        for value in self._queue:
            try:
                self._object(value)
            except _TooLargeError, MemoryError:
                raise
            except Exception:
                self.unhashed = self.unhashed or f"an object of type {type(value).__name__}"
        return self._hash.hexdigest()

    def _spend(self, steps: int) -> None:
        if self.steps + steps > self._steps_max:
            raise _TooLargeError
        self.steps += steps

    def _write(self, atoms: Any) -> None:
        data = marshal.dumps(atoms, MARSHAL_VERSION)
        self._spend(1 + len(data) // BYTES_PER_STEP)
        self._hash.update(data)

    def _reference(self, value: object) -> list[int]:
        position = self._positions.setdefault(id(value), len(self._queue))
        if position == len(self._queue):
            self._queue.append(value)
        return [position]

    def _items(self, values: Iterable[Any]) -> None:
        for batch in batched(values, BATCH_ITEMS, strict=False):
            if _ATOMS.issuperset(map(type, batch)):
                self._spend(len(batch) * BATCH_STEPS // BATCH_ITEMS)
                self._write(batch)
            else:
                self._spend(len(batch))
                self._write([item if type(item) in _ATOMS else self._reference(item) for item in batch])
        self._hash.update(b";")

    def _object(self, value: Any) -> None:
        kind = type(value)
        self._hash.update(f"{kind.__qualname__}:".encode())
        if kind is list or kind is tuple:
            self._items(value)
        elif kind is dict:
            self._items(chain(value, value.values()))
        elif kind is set or kind is frozenset:
            # The order of equal sets depends on their histories.
            self._spend(len(value) // 4)
            is_atomic = _ATOMS.issuperset(map(type, value))
            self._items(sorted(marshal.dumps(item, MARSHAL_VERSION) for item in value) if is_atomic else value)
        elif kind is bytearray or kind is memoryview:
            self._write(bytes(value))
        elif issubclass(kind, _library_class("numpy", "ndarray")):
            self._array(value)
        else:
            self._spend(8)
            if _is_users_class(kind):
                self._items(_attributes(value))
                self._items((kind,) if vars(_main).get(kind.__name__) is not kind else ())
            self._items(self._parts(value))

    def _array(self, value: Any) -> None:
        numpy = sys.modules["numpy"]
        array = numpy.asarray(value)
        self._items((str(array.dtype), *array.shape, *_attributes(value)))
        if array.dtype.hasobject:
            self._spend(array.size * BATCH_STEPS // BATCH_ITEMS)
            self._items(array.ravel().tolist())
        else:
            self._spend(array.nbytes // BYTES_PER_STEP)
            self._hash.update(numpy.ascontiguousarray(array).reshape(-1).view("u1") if array.nbytes else b"")

    def _parts(self, value: Any) -> Iterable[object]:
        kind = type(value)
        if issubclass(kind, types.ModuleType):
            variables = vars(value).items() if _is_users(value) and value is not _main else ()
            return value.__name__, *chain.from_iterable(item for item in variables if item[0] not in MODULE_ATTRIBUTES)
        if issubclass(kind, type):
            if not _is_users_class(value):
                return value.__module__, value.__qualname__
            members = chain.from_iterable(item for item in vars(value).items() if item[0] not in _CLASS_CACHES)
            return value.__qualname__, *value.__bases__, *members
        if kind in (types.FunctionType, types.MethodType, types.BuiltinFunctionType) and _is_library_function(value):
            return value.__module__, value.__qualname__
        if kind is types.FunctionType:
            module = sys.modules.get(value.__globals__.get("__name__"))
            return value.__code__, value.__defaults__, value.__kwdefaults__, value.__closure__, vars(value), module
        if kind is types.CodeType:
            return value.co_qualname, value.co_code, value.co_exceptiontable, *value.co_names, *value.co_varnames, *value.co_consts
        if kind in _FRAMES:
            # These include the local variables, and the iterators of the loops.
            referents = [item for item in gc.get_referents(value) if type(item) is not types.FrameType]
            frame = getattr(value, _FRAMES[kind])
            return (frame.f_lasti, *referents) if frame else ()
        if kind is types.GetSetDescriptorType:
            return (value.__qualname__,)
        if kind in _WRAPPERS:
            return gc.get_referents(value)
        return self._instance_parts(value)

    def _instance_parts(self, value: Any) -> Iterable[object]:
        kind = type(value)
        if all(map(_is_users_class, kind.__mro__[:-1])):
            return ()
        if kind is re.Match:
            return value.re, value.string, value.regs
        # Every `with open(...) as file` leaves such a variable.
        if issubclass(kind, io.IOBase) and value.closed:
            return (getattr(value, "name", None),)
        # pandas rearranges the blocks and fills the caches of a frame that is only read.
        if issubclass(kind, _library_class("pandas", "DataFrame")):
            self._spend(32 * len(value.columns))
            return value.columns, value.index, value.attrs, *(_pandas_values(column) for _, column in value.items())
        if issubclass(kind, _library_class("pandas", "Series")):
            return value.name, value.index, value.attrs, _pandas_values(value)
        if issubclass(kind, _library_class("pandas.api.extensions", "ExtensionArray")) and kind.__dictoffset__:
            vars(value).pop("_cache", None)
        reduce = copyreg.dispatch_table.get(kind)
        reduced: Any = reduce(value) if reduce else value.__reduce_ex__(PICKLE_PROTOCOL)
        if isinstance(reduced, str):
            # Pickle would store only the name, as for a function with `functools.cache`.
            return reduced, *(() if _is_exported(getattr(value, "__module__", None), reduced, value) else gc.get_referents(value))
        padded: list[Any] = [*reduced, None, None, None]
        create, arguments, state, items, pairs = padded[:5]
        parts = (part for part in (create, *arguments) if part is not kind)
        return chain(parts, (state,), items or (), chain.from_iterable(pairs or ()))
