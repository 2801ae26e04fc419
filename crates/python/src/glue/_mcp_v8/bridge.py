"""Installs the built-ins and library patches that connect Python to files, tools, waits and the network."""

import builtins
import os
from importlib import import_module
from types import ModuleType

from . import (
    commands,
    local_time,
    loop_control,
    session_imports,
    socket_polling,
    system_calls,
    test_runners,
    timers,
    tools,
    unsupported,
    waits,
)
from .hooks import after_import

# For each library, our module and the function that patches it. Neither is loaded until code imports the library.
LIBRARY_PATCHES = {
    "http.client": ("http_socket", "patch_http_client"),
    "urllib.request": ("http_socket", "patch_urllib"),
    "urllib3.connection": ("http_socket", "patch_urllib3"),
    "urllib3.contrib.emscripten": ("http_socket", "disable_browser_transport"),
    "httpx": ("httpx_transport", "patch_httpx"),
    "mmap": ("mapped_files", "patch_mmap"),
    "concurrent.futures": ("pools", "patch_futures"),
    "concurrent.futures.thread": ("pools", "patch_thread_executor"),
    "concurrent.futures.process": ("pools", "patch_process_executor"),
    "multiprocessing.pool": ("pools", "patch_multiprocessing"),
    "queue": ("thread_waits", "patch_queue"),
    "threading": ("thread_waits", "patch_threading"),
    "locale": ("locales", "patch_locale"),
    "fcntl": ("system_calls", "patch_fcntl"),
    "signal": ("system_calls", "patch_signal"),
    "dateutil.zoneinfo": ("time_zones", "patch_dateutil"),
    "pytz": ("time_zones", "patch_pytz"),
    "hashlib": ("libraries", "patch_hashlib"),
    "IPython.core.display_functions": ("libraries", "patch_ipython"),
    "matplotlib._text_helpers": ("libraries", "patch_glyph_warning"),
    "numpy.linalg._linalg": ("libraries", "patch_linalg"),
    "pandas.io.formats.style": ("libraries", "patch_styler"),
    "plotly.io": ("libraries", "patch_plotly"),
    "pyarrow": ("libraries", "connect_pyarrow"),
    "pypdf._crypt_providers._fallback": ("pdf_encryption", "patch_pypdf"),
    "random": ("libraries", "patch_random"),
    "django.utils.asyncio": ("sql_engines", "patch_django"),
    "socket": ("sockets", "patch_socket"),
    "sqlalchemy.dialects": ("sql_engines", "patch_dialects"),
    "sqlalchemy.dialects.postgresql.pg8000": ("sql_engines", "patch_pg8000_dialect"),
    "sqlalchemy.engine.base": ("sql_recovery", "patch_connection"),
    "sqlalchemy.engine.create": ("sql_engines", "patch_create_engine"),
    "ssl": ("secure_sockets", "patch_ssl"),
    "tqdm.std": ("libraries", "patch_tqdm"),
}


def install() -> None:
    os.environ["PWD"] = "/workspace"
    vars(builtins).update(
        tools=tools.Tools(),
        search_tools=tools.search_tools,
        # The node's error messages use this spelling.
        searchTools=tools.search_tools,
        describe_tool=tools.describe_tool,
        list_tools=tools.list_tools,
        ToolError=tools.ToolError,
        sleep=waits.sleep,
        signal=waits.signal,
    )
    session_imports.install()
    test_runners.install()
    timers.install()
    waits.install()
    loop_control.install()
    local_time.install()
    system_calls.install()
    commands.install()
    unsupported.install()
    socket_polling.install()
    for name in LIBRARY_PATCHES:
        after_import(name, _patch_library)


def _patch_library(library: ModuleType) -> None:
    module, function = LIBRARY_PATCHES[library.__name__]
    getattr(import_module(f".{module}", __package__), function)(library)


def set_secrets(previous: str, current: str) -> None:
    """Replaces the placeholders in `os.environ`, given as lines of NAME=PLACEHOLDER. Values that code has set remain."""
    for line in previous.splitlines():
        name, _, placeholder = line.partition("=")
        if os.environ.get(name) == placeholder:
            del os.environ[name]
    for line in current.splitlines():
        name, _, placeholder = line.partition("=")
        os.environ.setdefault(name, placeholder)
    import_module(".placeholders", __package__).install()
