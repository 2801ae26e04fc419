"""Copies the entries of a library's dictionaries, lists and sets, so that they can be restored in place."""

from collections import OrderedDict
from collections.abc import Callable, Iterator
from itertools import batched, chain
from operator import is_
from typing import Any

CONTAINER_TYPES = (dict, list, set)
# A larger container is a table of data or a cache, and copying it would slow down every script.
ENTRIES_MAX = 10_000
DEPTH_MAX = 3


class ContainerCopy:
    """Uses the methods of the built-in types, so that no code of a subclass runs."""

    def __init__(self, container: Any, base: Any) -> None:
        self._container = container
        self._base = base
        self.entries = self._read()

    def restore(self, is_kept: Callable[[tuple[Any, ...]], bool]) -> bool:
        """Returns whether there was a change. A new entry stays if `is_kept` accepts its item, or its key and value."""
        current = self._read()
        if len(current) == len(self.entries) and all(map(is_, current, self.entries, strict=True)):
            return False
        size = 2 if self._base is dict else 1
        earlier = set(batched(map(id, self.entries), size, strict=True))
        kept = [entry for entry in batched(current, size, strict=True) if tuple(map(id, entry)) not in earlier and is_kept(entry)]
        entries = [*self.entries, *chain.from_iterable(kept)]
        # The class of an ordered dictionary keeps a second record of its keys.
        base: Any = OrderedDict if issubclass(type(self._container), OrderedDict) else self._base
        base.clear(self._container)
        if self._base is dict:
            for key, value in zip(entries[::2], entries[1::2], strict=True):
                base.__setitem__(self._container, key, value)
        else:
            (list.extend if base is list else set.update)(self._container, entries)
        return True

    def _read(self) -> list[Any]:
        """The keys of a dictionary alternate with its values."""
        if self._base is dict:
            return list(chain.from_iterable(dict.items(self._container)))
        return list(self._base.__iter__(self._container))


def copy_nested(container: Any, depth: int = 1) -> Iterator[ContainerCopy]:
    base: Any = next(base for base in CONTAINER_TYPES if issubclass(type(container), base))
    if base.__len__(container) > ENTRIES_MAX:
        return
    copy = ContainerCopy(container, base)
    yield copy
    if depth < DEPTH_MAX and not set(map(type, copy.entries)).isdisjoint(CONTAINER_TYPES):
        for entry in copy.entries:
            if type(entry) in CONTAINER_TYPES:
                yield from copy_nested(entry, depth + 1)
