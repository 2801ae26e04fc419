"""A DB-API driver that behaves like psycopg2, on pg8000's implementation of the protocol."""

import json
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from types import SimpleNamespace
from typing import Any, Self

from pg8000 import dbapi
from pg8000.dbapi import Binary as Binary
from pg8000.dbapi import (
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
)

from . import postgres_literals, postgres_options, postgres_results

paramstyle = "pyformat"

# The classes of SQLSTATE, which are its first two characters.
ERROR_CLASSES = {
    NotSupportedError: "0A",
    ProgrammingError: "20 21 3D 3F 42 44",
    DataError: "22",
    IntegrityError: "23",
    InternalError: "24 25 2B 2D 2F 38 39 3B F0 P0 XX",
    OperationalError: "08 26 27 28 34 40 53 54 55 57 58 HV",
}
DIAGNOSTICS = {
    "S": "severity",
    "C": "sqlstate",
    "M": "message_primary",
    "D": "message_detail",
    "H": "message_hint",
    "P": "statement_position",
    "W": "context",
    "s": "schema_name",
    "t": "table_name",
    "c": "column_name",
    "d": "datatype_name",
    "n": "constraint_name",
}
AUTH_METHODS_BY_REQUEST = {3: "password", 5: "md5", 10: "scram-sha-256"}
AUTH_OK, AUTH_SCRAM_FINAL = 0, 12
SESSION_TESTS = {
    "read-write": "current_setting('transaction_read_only') = 'off'",
    "read-only": "current_setting('transaction_read_only') = 'on'",
    "primary": "not pg_catalog.pg_is_in_recovery()",
    "standby": "pg_catalog.pg_is_in_recovery()",
}


def connect(**parameters: Any) -> Connection:
    options = postgres_options.parse(parameters)
    failures = []
    for host, port in options.servers:
        try:
            return Connection(host, port, options)
        except (Error, OSError) as error:
            # pg8000's own message omits the cause, which may be the sandbox's refusal with its remedy.
            failures.append(f'connection to server at "{host}", port {port} failed: {error.__cause__ or error}')
    raise OperationalError("\n".join(failures))


def _server_error(fields: dict[str, str]) -> Exception:
    code = fields.get("C", "")
    kind = next((kind for kind, classes in ERROR_CLASSES.items() if code[:2] in classes.split()), DatabaseError)
    details = (f"\n{label}:  {fields[key]}" for key, label in (("D", "DETAIL"), ("H", "HINT"), ("W", "CONTEXT")) if key in fields)
    error: Exception = kind(fields.get("M", "") + "".join(details))
    diagnostics = SimpleNamespace(**{name: fields.get(key) for key, name in DIAGNOSTICS.items()})
    vars(error).update(pgcode=code, sqlstate=code, pgerror=f"{fields.get('S')}:  {error}", diag=diagnostics)
    return error


class Cursor(dbapi.Cursor):  # type: ignore[misc]
    @property
    def connection(self) -> Any:
        return self._c

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_details: object) -> None:
        self.close()

    def execute(self, operation: str, args: postgres_literals.Parameters | None = None, stream: object = None) -> None:
        if self._c is None:
            raise InterfaceError("cursor already closed")
        self._context = self._row_iter = None
        statement = operation if args is None else postgres_literals.interpolate(operation, args)
        self._context = self._c.execute_in_transaction(statement, stream)
        self._row_iter = None if self._context.rows is None else map(tuple, self._context.rows)

    def callproc(self, name: str, parameters: Sequence[object] = ()) -> Sequence[object]:
        self.execute(f"select * from {name}({', '.join(map(postgres_literals.literal, parameters))})")
        return parameters

    def copy_expert(self, sql: str, file: object, size: int = 0) -> None:
        self.execute(sql, stream=file)

    def fetchmany(self, size: int | None = None) -> list[Any]:
        return list(super().fetchmany(size))

    def fetchall(self) -> list[Any]:
        return list(super().fetchall())


class Connection(dbapi.Connection):  # type: ignore[misc]
    def __init__(self, host: str, port: int, options: postgres_options.Options) -> None:
        self._options = options
        self._auth_method = "none"
        self._is_server_proven = False
        # The error with which the latest answer has ended, or with which the server has closed the connection.
        self._error: Exception | None = None
        self._is_result_complete = False
        timeout_secs = options.arguments.get("timeout")
        super().__init__(host=host, port=port, **options.arguments | {"timeout": options.connect_timeout_secs or timeout_secs})
        self.pg_types = defaultdict(lambda: str, postgres_results.readers(json.loads))
        try:
            self._prepare_session()
            self._usock.settimeout(timeout_secs)
        except BaseException:
            self.close()
            raise

    def _prepare_session(self) -> None:
        for (level, number), value in self._options.socket_options.items():
            self._usock.setsockopt(level, number, value)
        if not self.parameter_statuses.get("DateStyle", "ISO").startswith("ISO"):
            self.execute_simple("set datestyle to 'ISO'")
        test = SESSION_TESTS.get(self._options.target_session)
        if test and not self.execute_simple(f"select {test}").rows[0][0]:
            raise OperationalError(f"the session is not {self._options.target_session}, as target_session_attrs requires")

    def __exit__(self, kind: object, *_details: object) -> None:
        if kind is None:
            self.commit()
        else:
            self.rollback()

    @property
    def autocommit(self) -> bool:
        return self._is_autocommit

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        if value and self._in_transaction:
            raise ProgrammingError("autocommit cannot be set inside a transaction; commit or roll back first")
        self._is_autocommit = value

    @property
    def closed(self) -> bool:
        return self._usock is None

    def close(self) -> None:
        with suppress(InterfaceError):
            super().close()

    def cursor(self) -> Cursor:
        return Cursor(self)

    def execute_in_transaction(self, statement: str, stream: object = None) -> Any:
        if not self._in_transaction and not self.autocommit:
            self.execute_simple("begin")
        return self.execute_simple(statement, stream)

    def execute_unnamed(self, statement: str) -> Any:
        """pg8000 ends transactions with this method, which would take three round trips."""
        return self.execute_simple(statement)

    def execute_simple(self, statement: str, stream: object = None) -> Any:
        if self.closed:
            raise InterfaceError("connection already closed")
        # These faults must not cost the connection. The server would read a statement only up to a NUL.
        if b"\0" in statement.encode(self._client_encoding):
            raise ValueError("A statement cannot contain NUL (0x00) characters.")
        self._error, self._is_result_complete = None, False
        try:
            return super().execute_simple(statement) if stream is None else super().execute_unnamed(statement, stream=stream)
        except BaseException as error:
            if error is self._error:
                raise
            # The unread rest of the answer would pass for that of the next statement.
            self.close()
            if isinstance(error, InterfaceError) and error.args == ("network error",):
                raise OperationalError(f"the connection to the server was lost: {self._error or error.__cause__ or 'it closed'}") from None
            raise

    def handle_READY_FOR_QUERY(self, data: bytes, context: Any) -> None:
        super().handle_READY_FOR_QUERY(data, context)
        self._error = context.error

    def handle_ERROR_RESPONSE(self, data: bytes, context: Any) -> None:
        super().handle_ERROR_RESPONSE(data, context)
        self._error = context.error = _server_error(context.error.args[0])

    def handle_ROW_DESCRIPTION(self, data: bytes, context: Any) -> None:
        self._start_result(context)
        super().handle_ROW_DESCRIPTION(data, context)

    def handle_DATA_ROW(self, data: bytes, context: Any) -> None:
        try:
            super().handle_DATA_ROW(data, context)
        except (ValueError, OverflowError) as error:
            context.error = context.error or DataError(f"a value does not fit its Python type: {error}; cast it to text in the query")

    def handle_COMMAND_COMPLETE(self, data: bytes, context: Any) -> None:
        self._start_result(context)
        self._is_result_complete = True
        count = data.rstrip(b"\0").rpartition(b" ")[2]
        context.row_count = int(count) if count.isdigit() else -1 if context.rows is None else len(context.rows)

    def _start_result(self, context: Any) -> None:
        """Of several statements, only the last has a result. pg8000 would join their rows."""
        if self._is_result_complete:
            context.rows = context.columns = None
            self._is_result_complete = False

    def commit(self) -> None:
        """psycopg would report the rollback of a failed transaction as a commit."""
        if self._transaction_status == b"E":
            self.rollback()
            raise InternalError("the transaction was rolled back, because one of its statements had failed")
        if self._in_transaction:
            super().commit()

    def handle_AUTHENTICATION_REQUEST(self, data: bytes, context: Any) -> None:
        """Checks each request before it is answered, so that a server cannot obtain the password in a weaker form."""
        request = int.from_bytes(data[:4])
        if request == AUTH_OK or request in AUTH_METHODS_BY_REQUEST:
            if self._auth_method == "scram-sha-256" and not self._is_server_proven:
                raise OperationalError("the server did not complete the SCRAM exchange")
            self._auth_method = AUTH_METHODS_BY_REQUEST.get(request, self._auth_method)
            if self._auth_method not in self._options.auth_methods:
                raise OperationalError(f"the server's login method is {self._auth_method}, which require_auth excludes")
            if self._options.requires_channel_binding and self._auth_method != "scram-sha-256":
                raise OperationalError(f"the server's login method is {self._auth_method}, but channel binding is required")
            if self.password is None and self._auth_method != "none":
                raise OperationalError("no password supplied")
        super().handle_AUTHENTICATION_REQUEST(data, context)
        self._is_server_proven |= request == AUTH_SCRAM_FINAL
        if self._options.requires_channel_binding and not self.auth.mechanism_name.endswith("-PLUS"):
            raise OperationalError("channel binding is required, but the server does not offer it")
