"""Translates libpq's connection parameters and environment variables to the arguments of pg8000."""

import os
import socket
import ssl
from dataclasses import dataclass
from typing import Any

from pg8000.dbapi import NotSupportedError, ProgrammingError

VARIABLES = {
    "application_name": "PGAPPNAME",
    "channel_binding": "PGCHANNELBINDING",
    "client_encoding": "PGCLIENTENCODING",
    "connect_timeout": "PGCONNECT_TIMEOUT",
    "dbname": "PGDATABASE",
    "gssencmode": "PGGSSENCMODE",
    "host": "PGHOST",
    "options": "PGOPTIONS",
    "password": "PGPASSWORD",
    "port": "PGPORT",
    "require_auth": "PGREQUIREAUTH",
    "sslcert": "PGSSLCERT",
    "sslmode": "PGSSLMODE",
    "sslrootcert": "PGSSLROOTCERT",
    "target_session_attrs": "PGTARGETSESSIONATTRS",
    "user": "PGUSER",
}
SETTING_VARIABLES = {"datestyle": "PGDATESTYLE", "timezone": "PGTZ"}
PG8000_ARGUMENTS = ("replication", "sock", "source_address", "ssl_context", "tcp_keepalive", "timeout", "unix_sock")
# No statement is prepared.
WITHOUT_EFFECT = ("prepare_threshold",)
# TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT and TCP_USER_TIMEOUT.
TCP_OPTIONS = {"keepalives_idle": 4, "keepalives_interval": 5, "keepalives_count": 6, "tcp_user_timeout": 18}
# The values that can be obeyed, with the default first.
CHOICES = {
    "channel_binding": ("prefer", "disable", "require"),
    "gssencmode": ("prefer", "disable"),
    "load_balance_hosts": ("disable",),
    "ssl_min_protocol_version": ("TLSv1.2", "TLSv1.1", "TLSv1"),
    "sslcertmode": ("allow", "disable"),
    "sslcompression": ("0",),
    "sslmode": ("prefer", "disable", "allow", "require", "verify-ca", "verify-full"),
    # A server that accepts a direct handshake also accepts the usual one, with which the connection is the same.
    "sslnegotiation": ("postgres", "direct"),
    "sslsni": ("1",),
    "target_session_attrs": ("any", "read-write", "read-only", "primary", "standby"),
}
AUTH_METHODS = frozenset({"none", "password", "md5", "scram-sha-256", "gss", "sspi", "oauth"})


@dataclass(frozen=True)
class Options:
    # The hosts and ports to try, in this order.
    servers: list[tuple[str, int]]
    arguments: dict[str, Any]
    connect_timeout_secs: float | None
    # The values of socket options, by level and number.
    socket_options: dict[tuple[int, int], int]
    auth_methods: frozenset[str]
    requires_channel_binding: bool
    target_session: str


def parse(parameters: dict[str, Any]) -> Options:
    """Refuses a parameter that cannot be obeyed."""
    given: dict[str, Any] = {name: os.environ[variable] for name, variable in VARIABLES.items() if os.environ.get(variable)}
    given |= {name: value for name, value in parameters.items() if value not in (None, "") and name not in WITHOUT_EFFECT}
    # With libpq, the system's roots are only trusted together with the host's name.
    if given.get("sslrootcert") == "system":
        given.setdefault("sslmode", "verify-full")
    choices = {name: _choice(name, given.pop(name, values[0])) for name, values in CHOICES.items()}
    if choices["sslnegotiation"] == "direct" and choices["sslmode"] in ("prefer", "allow"):
        choices["sslmode"] = "require"
    settings = {name: os.environ[variable] for name, variable in SETTING_VARIABLES.items() if os.environ.get(variable)}
    settings |= {"client_encoding": given.pop("client_encoding", "UTF8"), "options": given.pop("options", None)}
    arguments = {
        "user": given.pop("user", None),
        "password": given.pop("password", None),
        "database": given.pop("dbname", given.pop("database", None)),
        "application_name": given.pop("application_name", given.pop("fallback_application_name", None)),
        "ssl_context": _tls_context(choices["sslmode"], given.pop("sslrootcert", None)),
        "startup_params": settings | given.pop("startup_params", {}),
    }
    arguments |= {name: given.pop(name) for name in PG8000_ARGUMENTS if name in given}
    timeout_secs = float(given.pop("connect_timeout", 0))
    socket_options = {(socket.IPPROTO_TCP, number): value for name, number in TCP_OPTIONS.items() if (value := int(given.pop(name, 0))) > 0}
    if "keepalives" in given:
        socket_options[socket.SOL_SOCKET, socket.SO_KEEPALIVE] = int(given.pop("keepalives"))
    options = Options(
        servers=_servers(str(given.pop("host", "localhost")), str(given.pop("port", ""))),
        arguments=arguments,
        connect_timeout_secs=timeout_secs if timeout_secs > 0 else None,
        socket_options=socket_options,
        auth_methods=_auth_methods(given.pop("require_auth", None)),
        requires_channel_binding=choices["channel_binding"] == "require",
        target_session=choices["target_session_attrs"],
    )
    if given:
        raise ProgrammingError(f'the connection option "{min(given)}" is unknown, or not available in this sandbox; remove it')
    return options


def _choice(name: str, value: object) -> str:
    if str(value) not in CHOICES[name]:
        raise NotSupportedError(f"the connection option {name}={value} is not available; use one of: {', '.join(CHOICES[name])}")
    return str(value)


def _servers(host_list: str, port_list: str) -> list[tuple[str, int]]:
    hosts, ports = host_list.split(","), [int(port or 5432) for port in port_list.split(",")]
    if len(ports) not in (1, len(hosts)):
        raise ProgrammingError(f"could not match {len(ports)} port numbers to {len(hosts)} hosts; give one port, or one for each host")
    return list(zip(hosts, ports * len(hosts), strict=False))


def _tls_context(mode: str, authority_file: str | None) -> ssl.SSLContext | bool | None:
    """For pg8000, None means TLS if the server offers it, and True requires it. Neither verifies the certificate."""
    if mode in ("disable", "allow", "prefer"):
        return False if mode == "disable" else None
    if mode == "require" and authority_file is None:
        return True
    has_own_authority = authority_file not in (None, "system")
    context = ssl.create_default_context(cafile=authority_file if has_own_authority else None)
    context.check_hostname = mode == "verify-full" or not has_own_authority
    return context


def _auth_methods(text: str | None) -> frozenset[str]:
    if text is None:
        return AUTH_METHODS
    is_negated = text.startswith("!")
    names = text.split(",")
    methods = frozenset(name.removeprefix("!") for name in names)
    if not methods <= AUTH_METHODS or any(name.startswith("!") != is_negated for name in names):
        raise ProgrammingError(f"require_auth={text} is invalid; list some of {sorted(AUTH_METHODS)}, with ! before all or none")
    return AUTH_METHODS - methods if is_negated else methods
