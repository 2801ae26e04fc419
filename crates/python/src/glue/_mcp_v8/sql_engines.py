"""Defaults with which SQLAlchemy, and so `pandas.read_sql`, works with a plain database URL, and Django's ORM in a cell."""

from contextlib import suppress
from functools import wraps
from typing import Any, NoReturn

# SQLAlchemy's own default drivers are written in C, and Pyodide lacks them.
DEFAULT_DIALECTS = {
    "postgres": ("postgres_dialect", "Dialect"),
    "postgresql": ("postgres_dialect", "Dialect"),
    "mysql": ("mysql_dialect", "Dialect"),
    "mariadb": ("mysql_dialect", "MariaDbDialect"),
}


def patch_dialects(module: Any) -> None:
    for name, (file, dialect) in DEFAULT_DIALECTS.items():
        module.registry.register(name, f"{__package__}.{file}", dialect)


def patch_pg8000_dialect(module: Any) -> None:
    def ping(_dialect: object, connection: Any) -> bool:
        """A cursor would begin a transaction, which a switch to AUTOCOMMIT leaves open, and the pool later rolls back."""
        connection.execute_simple(";")
        return True

    def close(dialect: Any, connection: Any) -> None:
        """pg8000 fails to close a lost connection, and the pool would log that with a traceback."""
        with suppress(dialect.loaded_dbapi.InterfaceError):
            connection.close()

    module.PGDialect_pg8000.do_ping = ping
    module.PGDialect_pg8000.do_close = close


def patch_django(module: Any) -> None:
    """Django refuses a query while an event loop runs. One always does here, and a blocking call does not stall it."""

    def get_running_loop() -> NoReturn:
        raise RuntimeError("no running event loop")

    module.get_running_loop = get_running_loop


def patch_create_engine(module: Any) -> None:
    original = module.create_engine

    @wraps(original)
    def create_engine(url: object, **options: object) -> object:
        # A connection can be lost between two runs, and the pool would only find that out by failing a query.
        if "pool" not in options and not str(url).startswith("sqlite"):
            options.setdefault("pool_pre_ping", True)
        return original(url, **options)

    module.create_engine = create_engine
