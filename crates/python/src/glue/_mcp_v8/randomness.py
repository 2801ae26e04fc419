"""Registers the global random generators with randomness.js, which reseeds them for each run unless the user has seeded them."""

import os
import random
from collections import deque
from collections.abc import Callable
from functools import wraps
from typing import Any

from _mcp_v8_core import set_seeded, track_generator

from . import hooks, runs

WORD_BYTES = 4
STATE_WORDS = 624
SNAPSHOTS_MAX = 8

_generators: dict[int, _TrackedGenerator] = {}


def install() -> None:
    hooks.after_import("random", _track_random)
    hooks.after_import("numpy.random", _track_numpy)
    hooks.after_import("sympy.core.random", lambda module: _track_instance(module.rng))
    hooks.after_import("faker.generator", lambda module: _track_instance(module.random))
    hooks.after_import("tempfile", lambda module: setattr(module._RandomNameSequence, "rng", random.SystemRandom()))


def reseed(generator_id: int) -> None:
    _generators[generator_id].reseed()


def forget_seeds() -> None:
    """A seed that a package sets on import must not apply to all runs from a template."""
    for generator in _generators.values():
        generator.mark(is_seeded=False)


class _TrackedGenerator:
    def __init__(self, generator_id: int, owner: object, seed: Callable[[], object]) -> None:
        self.reseed = seed
        self._id = generator_id
        # JavaScript writes to this object's memory, so it must never be freed.
        self._owner = owner
        self._is_seeded = False
        # Libraries save the state, seed, and restore the state. That must not count as a seed of the user's.
        self._unseeded_snapshots: deque[tuple[runs.Run, object]] = deque(maxlen=SNAPSHOTS_MAX)
        _generators[generator_id] = self

    def mark(self, *, is_seeded: bool) -> None:
        set_seeded(self._id, is_seeded)
        self._is_seeded = is_seeded

    def observe_getter(self, function: Callable[..., object]) -> Callable[..., object]:
        @wraps(function)
        def get_state(*args: object, **kwargs: object) -> object:
            state = function(*args, **kwargs)
            if not self._is_seeded:
                # Makes the worker record that the run has read random bytes.
                os.urandom(1)
                self._unseeded_snapshots.append((runs.current, state))
            return state

        return get_state

    def observe_setter(self, function: Callable[..., object]) -> Callable[..., object]:
        @wraps(function)
        def set_state(*args: object, **kwargs: object) -> object:
            value = args[0] if args else next((value for name, value in kwargs.items() if name != "version"), None)
            is_snapshot = any(run is runs.current and state is value for run, state in self._unseeded_snapshots)
            was_seeded = self._is_seeded
            self.mark(is_seeded=value is not None and not is_snapshot)
            try:
                return function(*args, **kwargs)
            except BaseException:
                self.mark(is_seeded=was_seeded)
                raise

        return set_state


def _track_instance(instance: Any) -> None:
    words = instance.getstate()[1]
    position_address = id(instance) + object.__basicsize__
    generator_id = track_generator(position_address + WORD_BYTES, position_address, words[0], words[STATE_WORDS])
    generator = _TrackedGenerator(generator_id, instance, instance.seed)
    instance.seed = generator.observe_setter(instance.seed)
    instance.setstate = generator.observe_setter(instance.setstate)
    instance.getstate = generator.observe_getter(instance.getstate)


def _track_random(module: Any) -> None:
    _track_instance(module._inst)
    for name in "seed", "setstate", "getstate":
        setattr(module, name, getattr(module._inst, name))


def _track_numpy(module: Any) -> None:
    twister = module.get_bit_generator()
    # Reloading the module keeps its generator.
    generator = next((tracked for tracked in _generators.values() if tracked._owner is twister), None)
    if generator is None:
        state = twister.state["state"]
        address = twister.ctypes.state_address
        generator_id = track_generator(address, address + STATE_WORDS * WORD_BYTES, int(state["key"][0]), state["pos"])
        generator = _TrackedGenerator(generator_id, twister, module.seed)
    for name in "seed", "set_state", "set_bit_generator":
        setattr(module, name, generator.observe_setter(getattr(module, name)))
    module.get_state = generator.observe_getter(module.get_state)
