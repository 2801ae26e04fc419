"""Replaces functions of modules that are defined in C."""

from collections.abc import Callable
from functools import update_wrapper
from types import ModuleType


class BuiltinFunction(staticmethod):  # type: ignore[type-arg]
    """Classes such as `logging.Formatter` keep functions as attributes, where a plain one would become a method."""

    def __reduce__(self) -> str:
        return self.__name__


def replace(module: ModuleType, name: str, function: Callable[..., object]) -> BuiltinFunction:
    update_wrapper(function, getattr(module, name))
    # `pickle` looks for it there.
    function.__module__ = module.__name__
    replacement = vars(module)[name] = BuiltinFunction(function)
    return replacement
