"""Replaces the lost connection of an SQLAlchemy `Connection` that has only read, as after a fork of its session.

Even a read begins a transaction, and SQLAlchemy refuses all further statements once the connection of a transaction is
lost. That stays so if anything may have been lost with it: a write, a lock, a snapshot, a setting or a temporary table.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import wraps
from typing import Any
from weakref import WeakKeyDictionary

from . import sockets

# Strings with a backslash and MySQL's executable comments are left in, because servers read them differently.
INERT = re.compile(r"""'[^'\\]*'|--\s[^\n\r]*|/\*(?![!M]).*?\*/|("[^"]*"|`[^`]*`|'.*)""", re.DOTALL)
READ = re.compile(r"[\s(]*(?:select|with|values|table|show|describe|desc|explain)\b")
WRITE = re.compile(r"\s*(?:insert|update|delete|merge|replace|truncate|create|alter|drop|comment|savepoint|release|rollback)\b")
WRITING_CLAUSE = re.compile(r"\b(?:insert|update|delete|merge|into|for\s+(?:key\s+)?share|share\s+mode|next\s+value)\b")
SESSION_EFFECT = re.compile(
    r";\s*\S|:=|\binto\s*@|\b(?:create|into|replace|local|global)\s+temp(?:orary)?\b|pg_temp|\b(?:get_lock|last_insert_id)\b"
)
CALL = re.compile(r"""\b(\w+)["`]?\s*\(""")
# Each finds a function with one of the names that may have an effect.
MYSQL_FUNCTIONS = "select routine_name from information_schema.routines where lower(routine_name) in :names"
EFFECTFUL_FUNCTIONS = {
    "postgresql": """select proname from pg_catalog.pg_proc where lower(proname) in :names and provolatile = 'v' and not (
        pronamespace = 'pg_catalog'::regnamespace
        and proname ~ '^(random|clock_timestamp|gen_random_uuid|system|bernoulli|pg_.*_size)$')""",
    "mysql": MYSQL_FUNCTIONS,
    "mariadb": MYSQL_FUNCTIONS,
}


@dataclass
class History:
    """What a `Connection` has done on its current TCP connection."""

    stream: sockets.Stream
    # The stream's count after the last call of SQLAlchemy. Another value means that code has used the driver directly.
    write_count: int
    has_session_state: bool = False
    has_uncommitted_write: bool = False
    has_begun_implicitly: bool = False
    called_functions: set[str] = field(default_factory=set)

    def record(self, statement: str) -> None:
        text = INERT.sub(lambda match: match[1] or " ", statement).lower()
        is_read = READ.match(text)
        self.has_session_state |= bool(SESSION_EFFECT.search(text)) or not (is_read or WRITE.match(text))
        self.has_uncommitted_write |= not is_read or bool(WRITING_CLAUSE.search(text))
        if is_read:
            self.called_functions.update(CALL.findall(text))


_histories: WeakKeyDictionary[Any, History] = WeakKeyDictionary()


def _stream_of(connection: Any) -> sockets.Stream | None:
    # The connection with which an engine first examines its server cannot be replaced.
    if not connection._allow_autobegin:
        return None
    driver = getattr(connection._dbapi_connection, "dbapi_connection", None)
    # The sockets of pg8000 and PyMySQL.
    sock = getattr(driver, "_usock", None) or getattr(driver, "_sock", None)
    return None if sock is None else sockets.streams.get(sock)


def _history_before_call(connection: Any) -> History | None:
    history = _histories.get(connection)
    if history is None or history.stream is not _stream_of(connection):
        return None
    history.has_session_state |= history.write_count != history.stream.write_count
    return history


def _history_after_call(connection: Any) -> History | None:
    if (stream := _stream_of(connection)) is None:
        return None
    history = _histories.get(connection)
    if history is None or history.stream is not stream:
        history = _histories[connection] = History(stream, 0)
    history.write_count = stream.write_count
    return history


def _has_snapshot(connection: Any, history: History) -> bool:
    """MySQL's default level gives every read a snapshot, which counts only if code has begun the transaction."""
    dialect = connection.dialect
    if not connection.in_transaction() or dialect.default_isolation_level not in ("REPEATABLE READ", "SERIALIZABLE"):
        return False
    is_default = dialect.name != "postgresql" and dialect.default_isolation_level == "REPEATABLE READ"
    return not (is_default and history.has_begun_implicitly and dialect._on_connect_isolation_level in (None, "AUTOCOMMIT"))


def _reconnect_if_lost(connection: Any) -> None:
    history = _history_before_call(connection)
    if history is None or not history.stream.has_failed() or history.has_session_state or history.has_uncommitted_write:
        return
    # A new connection would lack options such as `isolation_level`.
    has_options = not connection.dialect.connection_characteristics.keys().isdisjoint(connection.get_execution_options())
    if has_options or _has_snapshot(connection, history) or connection.dialect.name not in EFFECTFUL_FUNCTIONS:
        return
    # The pool's other connections are lost too.
    connection.engine.pool._invalidate(connection._dbapi_connection)
    connection.invalidate()
    if function := _effectful_function(connection.engine, history.called_functions):
        from sqlalchemy.exc import OperationalError

        # pandas ignores the error of its first statement. A transaction makes the next one fail too.
        if not connection.in_transaction():
            connection._dbapi_connection = connection.engine.raw_connection()
            connection.begin()
            connection.invalidate()
        cause = ConnectionResetError(f"the connection was lost, with any effect of {function}(); call rollback(), and start again")
        raise OperationalError(None, None, cause, connection_invalidated=True)
    connection._dbapi_connection = connection.engine.raw_connection()
    if renewed := _history_after_call(connection):
        renewed.has_begun_implicitly = history.has_begun_implicitly


def _effectful_function(engine: Any, names: set[str]) -> object:
    from sqlalchemy import bindparam, text

    if not names:
        return None
    with engine.connect() as other:
        return other.scalar(text(EFFECTFUL_FUNCTIONS[engine.dialect.name]).bindparams(bindparam("names", sorted(names), expanding=True)))


def patch_connection(module: Any) -> None:
    kind = module.Connection
    real_initialize, real_execute = kind.__init__, kind._execute_context

    @wraps(real_initialize)
    def initialize(connection: Any, /, *arguments: object, **options: object) -> None:
        real_initialize(connection, *arguments, **options)
        _history_after_call(connection)

    def execute(connection: Any, dialect: object, constructor: object, statement: object, /, *arguments: object, **options: object) -> Any:
        _reconnect_if_lost(connection)
        will_begin = not connection.in_transaction()
        try:
            return real_execute(connection, dialect, constructor, statement, *arguments, **options)
        finally:
            if history := _history_after_call(connection):
                history.record(str(statement))
                history.has_begun_implicitly |= will_begin

    def ending_transaction(end: Callable[[Any], None], *, is_commit: bool) -> Callable[[Any], None]:
        def end_transaction(connection: Any) -> None:
            if is_commit:
                _reconnect_if_lost(connection)
            elif (history := _history_before_call(connection)) and history.stream.has_failed() and not history.has_session_state:
                # The rollback would fail, although nothing is left to undo.
                connection.invalidate()
            end(connection)
            if history := _history_after_call(connection):
                history.has_uncommitted_write = history.has_begun_implicitly = False

        return end_transaction

    kind.__init__, kind._execute_context = initialize, execute
    kind._commit_impl = ending_transaction(kind._commit_impl, is_commit=True)
    kind._rollback_impl = ending_transaction(kind._rollback_impl, is_commit=False)
