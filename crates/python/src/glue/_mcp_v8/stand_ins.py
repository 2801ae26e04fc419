"""Supplies the modules that notebook code expects, unless the real package is installed."""

from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

# For each module, ours that fills it.
MODULES = {"IPython": "ipython", "micropip": "pip", "piplite": "pip", "pip": "pip"}


class _StandInLoader:
    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        import_module(f".{MODULES[module.__name__]}", __package__).fill(module)


def find_spec(name: str) -> ModuleSpec:
    return ModuleSpec(name, _StandInLoader(), is_package=True)  # type: ignore[arg-type]
