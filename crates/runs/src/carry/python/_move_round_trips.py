"""Checks the objects that pickle themselves, by loading a copy of each and comparing it with the original."""

import collections
import io
import pickle
import re
import types
import weakref
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from _move_rebuild import PRIMITIVE_TYPES, attributes_of
from _move_reducers import PROTOCOL, slots_of

# Libraries leave these out on purpose, and fill them again.
DISPOSABLE_NAME = re.compile(r"cache|_hash$|^_mhash$|lock$", re.IGNORECASE)
SEQUENCE_TYPES = (list, tuple, collections.deque)
# A reduction has its state, and that has the fields, or a pair of fields and slots.
STATE_DEPTH_MAX = 3
MISSING = object()


class Difference(NamedTuple):
    """The attribute that differs in a copy. It is empty if the copy has another class or other contents."""

    attribute: str
    # Whether the copy is no longer connected to an object that is carried too.
    is_detached: bool = False

    @property
    def is_wrong(self) -> bool:
        return self.is_detached or not self.attribute


class _CopyPickler(pickle.Pickler):
    """Leaves definitions and the objects of modules as they are, because loading them would change the session."""

    def __init__(self, file: io.BytesIO, buffers: list[Any], reduce: Callable[[Any], Any], is_fixed: Callable[[object], bool]) -> None:
        super().__init__(file, PROTOCOL, buffer_callback=buffers.append)
        self.fixed: list[object] = []
        self.reducer_override = reduce  # type: ignore[method-assign]
        self._is_fixed = is_fixed

    def persistent_id(self, value: object) -> int | None:
        if type(value) in PRIMITIVE_TYPES or not self._is_fixed(value):
            return None
        self.fixed.append(value)
        return len(self.fixed) - 1


def _fields(value: object) -> dict[str, object]:
    return attributes_of(value) | {name: item for (_owner, name), item in slots_of(value).items()}


def _contents(value: Any) -> Iterator[tuple[object, object]] | None:
    """The keys and values of a container, without the methods of its subclass."""
    if isinstance(value, dict):
        return iter((collections.OrderedDict if isinstance(value, collections.OrderedDict) else dict).items(value))
    base: Any = next((base for base in SEQUENCE_TYPES if isinstance(value, base)), None)
    return base and enumerate(base.__iter__(value))


def _is_equal_value(original: object, copy: object) -> bool:
    """Whether both are the same immutable value, such as a path, whose private fields then do not matter."""
    try:
        return type(original).__hash__ not in (None, object.__hash__) and (original == copy) is True and repr(original) == repr(copy)
    except Exception:
        return False


def _count_references(holder: object, part: object, depth: int) -> int:
    if holder is part:
        return 1
    if depth == 0 or not isinstance(holder, tuple | list | dict):
        return 0
    return sum(_count_references(item, part, depth - 1) for item in (dict.values(holder) if isinstance(holder, dict) else holder))


class RoundTrips:
    def __init__(self, reduce: Callable[[Any], Any], is_fixed: Callable[[object], bool]) -> None:
        self.differences: dict[int, Difference] = {}
        # The parts that a copy has created anew, each with the object and attribute that hold it. Nothing else may share them.
        self.recreated: dict[int, tuple[object, object, str]] = {}
        self._reduce = reduce
        self._is_fixed = is_fixed
        self._copies: dict[int, tuple[object, object]] = {}

    def check(self, originals: list[object]) -> None:
        try:
            copies = self._copy(originals)
        except MemoryError:
            raise
        except Exception:
            if len(originals) == 1:
                self.differences[id(originals[0])] = Difference("")
            else:
                self.check(originals[: len(originals) // 2])
                self.check(originals[len(originals) // 2 :])
            return
        for original, copy in zip(originals, copies, strict=True):
            if difference := self._compare(original, copy):
                self.differences[id(original)] = difference

    def note_references(self, counts: dict[int, int]) -> None:
        """Takes the number of references to each recreated part in the whole stream. The holder's own state can have some."""
        for key, count in counts.items():
            part, owner, attribute = self.recreated[key]
            known = self.differences.get(id(owner))
            if not (known and known.is_wrong) and count > _count_references(owner.__reduce_ex__(PROTOCOL), part, STATE_DEPTH_MAX):
                self.differences[id(owner)] = Difference(attribute, is_detached=True)

    def _copy(self, originals: list[object]) -> Any:
        file = io.BytesIO()
        buffers: list[Any] = []
        pickler = _CopyPickler(file, buffers, self._reduce, self._is_fixed)
        pickler.dump(originals)
        file.seek(0)
        unpickler = pickle.Unpickler(file, buffers=buffers)
        unpickler.persistent_load = pickler.fixed.__getitem__  # type: ignore[method-assign]
        copies = unpickler.load()
        loaded = unpickler.memo.copy()
        self._copies = {key: (value, loaded.get(index)) for key, (index, value) in pickler.memo.copy().items()}
        return copies

    def _compare(self, original: object, copy: object) -> Difference | None:
        """Returns the gravest difference."""
        # Some libraries build a class for each object, as `email` does for headers.
        if (type(copy).__qualname__, type(copy).__bases__) != (type(original).__qualname__, type(original).__bases__):
            return Difference("")
        ours, theirs = _fields(original), _fields(copy)
        parts = [(name, value, theirs.get(name, MISSING)) for name, value in ours.items() if not DISPOSABLE_NAME.search(name)]
        if any(name.startswith("_") for name in ours) and _is_equal_value(original, copy):
            parts = [part for part in parts if not part[0].startswith("_")]
        if (contents := _contents(original)) is not None:
            parts.append(("", list(contents), list(_contents(copy) or ())))
        seen = {id(original): (original, copy)}
        differences = [self._compare_part(original, *part, seen) for part in parts]
        return max(filter(None, differences), key=lambda found: (found.is_wrong, not found.attribute.startswith("_")), default=None)

    def _compare_part(self, owner: object, attribute: str, part: object, part_copy: object, seen: dict[int, Any]) -> Difference | None:
        """Stops at the objects that were pickled too, because each of those has its own check."""
        difference = None
        pending: list[tuple[Any, Any]] = [(part, part_copy)]
        while pending:
            original, copy = pending.pop()
            kind = type(original)
            known = seen.get(id(original)) or self._copies.get(id(original))
            if original is copy or (known and known[1] is copy):
                continue
            if type(copy) is not kind:
                difference = Difference(attribute)
            elif kind in PRIMITIVE_TYPES:
                # NaN is not equal to itself.
                if original != copy and repr(original) != repr(copy):
                    difference = Difference(attribute)
            elif id(original) not in seen and not _is_equal_value(original, copy):
                seen[id(original)] = original, copy
                if kind not in (tuple, types.MethodType, types.FunctionType, weakref.ref):
                    self.recreated[id(original)] = original, owner, attribute
                ours, theirs = _parts(original), _parts(copy)
                if len(ours) != len(theirs):
                    difference = Difference(attribute)
                pending += zip(ours, theirs, strict=False)
        return difference


def _parts(value: Any) -> list[object]:
    if isinstance(value, types.MethodType):
        return [value.__func__, value.__self__]
    if isinstance(value, types.FunctionType):
        return [value.__code__]
    if type(value) is weakref.ref:
        return [value()]
    if isinstance(value, set | frozenset):
        return [len(value), *sorted(repr(item) for item in value if type(item) in PRIMITIVE_TYPES)]
    if isinstance(value, type | types.ModuleType):
        return [id(value)]
    fields = sorted((item for item in _fields(value).items() if not DISPOSABLE_NAME.search(item[0])), key=lambda item: item[0])
    return [part for pair in (*(_contents(value) or ()), *fields) for part in pair]
