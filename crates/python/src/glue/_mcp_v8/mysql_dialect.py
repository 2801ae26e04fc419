"""SQLAlchemy's dialects for `mysql://` and `mariadb://` URLs. PyMySQL behaves like mysqlclient, which they mean natively."""

from collections.abc import Callable
from datetime import date, time, timedelta
from typing import Any

import pymysql
from pymysql.constants import CLIENT, FIELD_TYPE
from pymysql.converters import conversions
from sqlalchemy.dialects.mysql.mariadb import MariaDBDialect
from sqlalchemy.dialects.mysql.pymysql import MySQLDialect_pymysql
from sqlalchemy.util import asbool

# The errors to which mysqlclient gives another class.
ERROR_CLASSES = {
    1166: pymysql.OperationalError,  # WRONG_COLUMN_NAME
    1169: pymysql.IntegrityError,  # DUP_UNIQUE
    1364: pymysql.IntegrityError,  # NO_DEFAULT_FOR_FIELD
    1366: pymysql.OperationalError,  # TRUNCATED_WRONG_VALUE_FOR_FIELD
    1367: pymysql.OperationalError,  # ILLEGAL_VALUE_FOR_TYPE
}
SSL_MODES = ("DISABLED", "PREFERRED", "REQUIRED", "VERIFY_CA", "VERIFY_IDENTITY")


def _date_or_none(convert: Callable[[str], object]) -> Callable[[str], date | None]:
    """PyMySQL returns the text of an invalid date, such as 0000-00-00."""
    return lambda text: value if isinstance(value := convert(text), date) else None


CONVERSIONS = conversions | {
    kind: _date_or_none(conversions[kind]) for kind in (FIELD_TYPE.DATE, FIELD_TYPE.DATETIME, FIELD_TYPE.TIMESTAMP)
}


class Connection(pymysql.Connection):  # type: ignore[misc]
    def __init__(self, *, binary_prefix: object = False, **options: Any) -> None:
        self._has_binary_prefix = asbool(binary_prefix)
        super().__init__(**options)

    def escape(self, value: Any, mapping: object = None) -> Any:
        if isinstance(value, bytes | bytearray):
            # PyMySQL's plain X'…' is a number in arithmetic and in a comparison with one.
            if self._has_binary_prefix or (text := self._decode(value)) is None:
                return f"_binary X'{value.hex()}'"
            value = text
        elif type(value) is time:
            value = str(value)
        elif type(value) is timedelta:
            value = _duration_text(value)
        elif type(value) in (set, frozenset) and all(isinstance(member, str) for member in value):
            value = ",".join(value)
        return super().escape(value, mapping)

    def _decode(self, data: bytes | bytearray) -> str | None:
        """Returns the text for which the server receives the same bytes."""
        text = data.decode(self.encoding, "ignore")
        return text if text.encode(self.encoding) == data else None

    def _read_packet(self, *arguments: object) -> Any:
        try:
            return super()._read_packet(*arguments)
        except pymysql.DatabaseError as error:
            if kind := ERROR_CLASSES.get(error.args[0]):
                raise kind(*error.args) from None
            raise


def _duration_text(value: timedelta) -> str:
    length = abs(value)
    minutes, seconds = divmod(length.seconds, 60)
    fraction = f".{length.microseconds:06}" if length.microseconds else ""
    return f"{'-' if value.days < 0 else ''}{length.days} {minutes // 60}:{minutes % 60}:{seconds}{fraction}"


def _tls_options(ssl_mode: str, tls: dict[str, Any]) -> dict[str, Any]:
    mode = ssl_mode.upper()
    if mode not in SSL_MODES:
        raise pymysql.NotSupportedError(f"ssl_mode={ssl_mode} is unknown; use one of: {', '.join(SSL_MODES)}")
    if mode in ("DISABLED", "PREFERRED"):
        return {"ssl_disabled": mode == "DISABLED"}
    if mode == "REQUIRED":
        return {"ssl": tls | {"check_hostname": False, "verify_mode": False}}
    if "ca" in tls or "capath" in tls:
        return {"ssl": tls | {"check_hostname": mode == "VERIFY_IDENTITY", "verify_mode": True}}
    import ssl

    # PyMySQL would not check the host's name against the system's roots.
    context = ssl.create_default_context()
    if "cert" in tls:
        context.load_cert_chain(tls["cert"], tls.get("key"))
    return {"ssl": context}


class Dialect(MySQLDialect_pymysql):  # type: ignore[misc]
    supports_statement_cache = True

    def connect(self, **options: Any) -> Connection:
        """Translates mysqlclient's arguments."""
        for old_name, name in ("db", "database"), ("passwd", "password"):
            if old_name in options:
                options[name] = options.pop(old_name)
        # PyMySQL would encode it as Latin-1.
        if isinstance(options.get("password"), str):
            options["password"] = options["password"].encode()
        if "ssl_mode" in options:
            options |= _tls_options(options.pop("ssl_mode"), options.pop("ssl", None) or {})
        # mysqlclient allows several statements by default, and SQLAlchemy then ignores an error in any but the first.
        if asbool(options.pop("multi_statements", False)):
            options["client_flag"] = options.get("client_flag", 0) | CLIENT.MULTI_STATEMENTS
        if options.get("connect_timeout") == 0:
            del options["connect_timeout"]
        return Connection(**{"conv": CONVERSIONS} | options)


class MariaDbDialect(MariaDBDialect, Dialect):  # type: ignore[misc]
    supports_statement_cache = True
