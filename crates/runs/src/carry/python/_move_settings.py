"""The global settings that are carried. The old engine reads them, and the new one writes them."""

import importlib
import os
import sys
import types
from collections.abc import Callable
from typing import Any, NamedTuple

import _move_rebuild as rebuild

# The state of these is carried as settings, or describes the interpreter or the current run.
UNMARKED_MODULES = ("__main__", "builtins", "sys", "logging", "warnings", "time")
UNMARKED_NAMES = ("environ", "environb", "rcParams", "tempdir", "supports_dir_fd", "supports_fd", "supports_follow_symlinks")


class Setting(NamedTuple):
    """`read` gets the module if it is loaded, and returns values by key. `write` gets the module, a key and its value."""

    module: str
    read: Callable[[Any], dict[str, object]]
    write: Callable[[Any, str, Any], object]
    # The attributes that hold the state, which need no other comparison.
    attributes: tuple[str, ...] = ()


def _pair(module: str, getter: str, setter: str, *, is_spread: bool = False) -> Setting:
    """A setting with a function that reads it, and one that takes that value, or its items as keywords."""

    def write(loaded: Any, _key: str, value: Any) -> object:
        return getattr(loaded, setter)(**value) if is_spread else getattr(loaded, setter)(value)

    return Setting(module, lambda loaded: {setter: getattr(loaded, getter)()}, write)


def _attributes(module: str, *names: str) -> Setting:
    """Attributes that are assigned. A container gets its contents in place, because other code refers to it."""

    def write(loaded: Any, name: str, value: Any) -> None:
        current = getattr(loaded, name)
        if isinstance(current, dict):
            current.update(value)
        elif isinstance(current, list):
            current[:] = value
        else:
            setattr(loaded, name, value)

    def read(loaded: Any) -> dict[str, object]:
        values = {name: getattr(loaded, name) for name in names}
        return {name: value.copy() if isinstance(value, dict | list) else value for name, value in values.items()}

    return Setting(module, read, write, names)


def _is_seeded(generator: object) -> bool:
    """The runtime gives any other global generator a new seed for each run."""
    tracked = vars(sys.modules["_mcp_v8.randomness"])["_generators"].values()
    return any(entry._owner is generator and entry._is_seeded for entry in tracked)


def _generator(module: str, name: str) -> Setting:
    def read(loaded: Any) -> dict[str, object]:
        return {"seed": getattr(loaded, name).getstate()} if _is_seeded(getattr(loaded, name)) else {}

    return Setting(module, read, lambda loaded, _key, state: getattr(loaded, name).setstate(state))


def _read_numpy_generator(random: Any) -> dict[str, object]:
    bits = random.get_bit_generator()
    if type(bits) is not random.MT19937:
        return {"set_bit_generator": bits, "set_state": random.get_state(legacy=False)}
    return {"set_state": random.get_state()} if _is_seeded(bits) else {}


def _read_umask(_module: object) -> dict[str, object]:
    mask = os.umask(0)
    os.umask(mask)
    return {"umask": mask}


def _read_pandas_options(pandas: Any) -> dict[str, object]:
    config = pandas._config.config
    defaults = {key: option.defval for key, option in config._registered_options.items() if key not in config._deprecated_options}
    places = {key: config._get_root(key) for key in defaults}
    return {f"options.{key}": root[name] for key, (root, name) in places.items() if root[name] is not defaults[key]}


def _read_plot_parameters(matplotlib: Any) -> dict[str, object]:
    defaults = dict(dict.items(matplotlib.rcParamsDefault))
    return {f"rcParams.{key}": value for key, value in dict.items(matplotlib.rcParams) if key != "backend" and value != defaults.get(key)}


def _is_configured(logger: Any) -> bool:
    has_handlers = any(type(handler).__name__ != "NullHandler" for handler in logger.handlers)
    return bool(has_handlers or logger.level or logger.disabled or logger.filters or not logger.propagate)


def _read_loggers(logging: Any) -> dict[str, object]:
    """Loading a logger configures it."""
    loggers = [logging.root, *(entry for entry in logging.root.manager.loggerDict.values() if isinstance(entry, logging.Logger))]
    return {f"getLogger({logger.name!r})": logger for logger in filter(_is_configured, loggers)}


def _write_filters(warnings: Any, _key: str, filters: list[object]) -> None:
    warnings.resetwarnings()
    warnings.filters.extend(filters)


def _read_dialects(csv: Any) -> dict[str, object]:
    fields = ("delimiter", "doublequote", "escapechar", "lineterminator", "quotechar", "quoting", "skipinitialspace", "strict")
    return {name: {field: getattr(csv.get_dialect(name), field) for field in fields} for name in csv.list_dialects()}


def _read_locale(locale: Any) -> dict[str, object]:
    return {"setlocale": locale.setlocale(locale.LC_ALL)}


def _read_signals(signal: Any) -> dict[str, object]:
    handlers = {number.name: signal.getsignal(number) for number in signal.Signals}
    return {name: handler for name, handler in handlers.items() if getattr(handler, "__module__", None) == "__main__"}


def _is_default_conversion(function: object) -> bool:
    return getattr(function, "__module__", None) == "sqlite3.dbapi2"


def _read_adapters(sqlite: Any) -> dict[str, object]:
    return {"register_adapter": {kind: adapt for (kind, _), adapt in sqlite.adapters.items() if not _is_default_conversion(adapt)}}


def _read_converters(sqlite: Any) -> dict[str, object]:
    return {"register_converter": {name: convert for name, convert in sqlite.converters.items() if not _is_default_conversion(convert)}}


def _register_all(module: Any, function: str, entries: dict[object, object]) -> None:
    for entry in entries.items():
        getattr(module, function)(*entry)


SETTINGS = [
    _generator("random", "_inst"),
    _generator("sympy.core.random", "rng"),
    _generator("faker.generator", "random"),
    Setting("numpy.random", _read_numpy_generator, lambda random, setter, value: getattr(random, setter)(value)),
    _pair("decimal", "getcontext", "setcontext"),
    _pair("sys", "getrecursionlimit", "setrecursionlimit"),
    _pair("sys", "get_int_max_str_digits", "set_int_max_str_digits"),
    _attributes("sys", "argv"),
    Setting("os", _read_umask, lambda _module, _key, mask: os.umask(mask)),
    _pair("calendar", "firstweekday", "setfirstweekday"),
    _pair("socket", "getdefaulttimeout", "setdefaulttimeout"),
    _pair("csv", "field_size_limit", "field_size_limit"),
    Setting("csv", _read_dialects, lambda csv, name, fields: csv.register_dialect(name, **fields)),
    Setting("gc", lambda gc: {} if gc.isenabled() else {"disable": None}, lambda gc, _key, _value: gc.disable()),
    Setting("locale", _read_locale, lambda locale, _key, name: locale.setlocale(locale.LC_ALL, name)),
    Setting("signal", _read_signals, lambda signal, name, handler: signal.signal(signal.Signals[name], handler)),
    Setting("logging", _read_loggers, rebuild.ignore),
    Setting("logging", lambda logging: {"disable": logging.root.manager.disable}, lambda logging, _key, level: logging.disable(level)),
    _attributes("logging", "_levelToName", "_nameToLevel"),
    Setting("warnings", lambda warnings: {"filters": list(warnings.filters)}, _write_filters, ("filters",)),
    Setting("sqlite3", _read_adapters, _register_all, ("adapters",)),
    Setting("sqlite3", _read_converters, _register_all, ("converters",)),
    _attributes("xml.etree.ElementTree", "_namespace_map"),
    _pair("numpy", "get_printoptions", "set_printoptions", is_spread=True),
    _pair("numpy", "geterr", "seterr", is_spread=True),
    Setting("pandas", _read_pandas_options, lambda pandas, key, value: pandas.set_option(key.removeprefix("options."), value)),
    Setting("matplotlib", _read_plot_parameters, lambda module, key, value: module.rcParams.update({key.removeprefix("rcParams."): value})),
    _pair("sklearn", "get_config", "set_config", is_spread=True),
    Setting("mpmath", lambda mpmath: {"mp.prec": mpmath.mp.prec}, lambda mpmath, _key, bits: setattr(mpmath.mp, "prec", bits)),
]


def read_all() -> tuple[dict[str, object], list[str]]:
    """Returns the entries, and the modules whose settings could not be read."""
    entries: dict[str, object] = {}
    unread = []
    for position, setting in enumerate(SETTINGS):
        if (module := sys.modules.get(setting.module)) is not None and not rebuild.is_session_module(module):
            try:
                entries |= {f"setting {position} {setting.module} {key}": value for key, value in setting.read(module).items()}
            except Exception:
                unread.append(setting.module)
    return entries, unread


def write(position: int, key: str, value: object) -> None:
    setting = SETTINGS[position]
    setting.write(importlib.import_module(setting.module), key, value)


def _is_public(name: object) -> bool:
    return isinstance(name, str) and not name.startswith("_") and "cache" not in name


def marks_of(name: str) -> dict[str, str]:
    """Describes the public data of a library's module, and of its classes and objects. Any other setting shows in it."""
    module = sys.modules.get(name)
    if name in UNMARKED_MODULES or not isinstance(module, types.ModuleType) or rebuild.is_session_module(module):
        return {}
    skipped = {*UNMARKED_NAMES, *(key for setting in SETTINGS if setting.module == name for key in setting.attributes)}
    marks = {}
    for key, value in list(vars(module).items()):
        if not _is_public(key) or key in skipped or isinstance(value, types.ModuleType):
            continue
        marks[f"{name}.{key}"] = rebuild.mark_of(value)
        members = vars(value) if isinstance(value, type) else {} if callable(value) else rebuild.attributes_of(value)
        marks |= {f"{name}.{key}.{field}": rebuild.mark_of(item, 1) for field, item in list(members.items()) if _is_public(field)}
    return {place: mark for place, mark in marks.items() if mark not in ("code", "object")}
