"""TLS for sockets. The node encrypts, so Pyodide's `ssl`, which has the classes but no cryptography, is enough."""

import base64
import json
import socket
from pathlib import Path
from typing import Any, NoReturn

from . import sockets

NAME_FIELDS = {
    "C": "countryName",
    "ST": "stateOrProvinceName",
    "L": "localityName",
    "O": "organizationName",
    "OU": "organizationalUnitName",
    "CN": "commonName",
}


def _session(sock: socket.socket) -> dict[str, Any]:
    stream = sockets.streams.get(sock)
    return {} if stream is None else dict(json.loads(stream.handle.describeSession()))


def _name(fields: dict[str, Any]) -> tuple[object, ...]:
    pairs = [(key, value) for key, values in fields.items() for value in (values if isinstance(values, list) else [values])]
    return tuple(((NAME_FIELDS.get(key, key), value),) for key, value in pairs)


def getpeercert(sock: Any, binary_form: bool = False) -> object:
    """The session of a login has no certificate, because the node has checked the real one."""
    session = _session(sock)
    if not session.get("certificate"):
        return None
    if binary_form:
        return base64.b64decode(session["certificate"])
    if not sock.context.verify_mode:
        return {}
    peer = session["peer"]
    names = [tuple(name.split(":", 1)) for name in peer.get("subjectaltname", "").split(", ") if name]
    return {
        "subject": _name(peer.get("subject", {})),
        "issuer": _name(peer.get("issuer", {})),
        "serialNumber": peer["serialNumber"],
        "notBefore": peer["valid_from"],
        "notAfter": peer["valid_to"],
        **({"subjectAltName": tuple(names)} if names else {}),
    }


def do_handshake(sock: Any, block: bool = False) -> None:
    stream = sockets.stream_of(sock)
    if vars(sock).get("_is_secure"):
        return
    context = sock.context
    if hasattr(context, "_certfile_data"):
        _refuse("A TLS client certificate")
    if stream.unread:
        raise OSError("the server sent unexpected data before the TLS handshake")
    options = {
        "servername": sock.server_hostname,
        "ca": vars(context).get("_authorities"),
        "keeps_roots": vars(context).get("_keeps_roots", False),
        "alpn": vars(context).get("_alpn_protocols", []),
        "verifies": bool(context.verify_mode),
        "checks_name": context.check_hostname,
    }
    stream.handle.startTls(json.dumps(options))
    try:
        stream.wait("secure", sock.gettimeout() or None)
        stream.check()
        # The node would use its own roots.
        if options["verifies"] and not (options["ca"] or options["keeps_roots"]) and _session(sock)["certificate"]:
            import ssl

            raise ssl.SSLCertVerificationError(1, "certificate verify failed: the context has no CA; call its load_default_certs()")
    except BaseException:
        sock.close()
        raise
    sock._is_secure = True


def _refuse(feature: str) -> NoReturn:
    raise NotImplementedError(f"{feature} is not available in this sandbox")


def patch_ssl(module: Any) -> None:
    create = module.SSLSocket._create

    def wrap_socket(
        context: Any,
        sock: socket.socket,
        server_side: bool = False,
        do_handshake_on_connect: bool = True,
        suppress_ragged_eofs: bool = True,
        server_hostname: str | bytes | None = None,
        session: object = None,
    ) -> Any:
        if server_side:
            _refuse("A TLS server")
        if context.check_hostname and not server_hostname:
            raise ValueError("check_hostname requires server_hostname")
        timeout = sock.gettimeout()
        stream = sockets.streams.pop(sock, None)
        secure = create(sock, False, False, suppress_ragged_eofs, context._encode_hostname(server_hostname), context, session)
        secure.settimeout(timeout)
        secure.do_handshake_on_connect = do_handshake_on_connect
        if stream is not None:
            sockets.streams[secure] = stream
            if do_handshake_on_connect:
                secure.do_handshake()
        return secure

    def connect(sock: Any, address: object) -> None:
        sockets.connect(sock, address)
        if sock.do_handshake_on_connect:
            sock.do_handshake()

    def load_verify_locations(context: Any, cafile: Any = None, capath: Any = None, cadata: Any = None) -> None:
        if cafile is None and capath is None and cadata is None:
            raise TypeError("cafile, capath and cadata cannot be all omitted")
        files = [*([Path(cafile)] if cafile else []), *(Path(capath).glob("*") if capath else [])]
        texts = [file.read_text(errors="replace") for file in files if not file.is_dir()]
        if cadata:
            texts.append(cadata if isinstance(cadata, str) else module.DER_cert_to_PEM_cert(bytes(cadata)))
        context._authorities = "\n".join([vars(context).get("_authorities", ""), *texts])

    def after_handshake(method: Any) -> Any:
        """As in CPython, the first read or write performs a handshake that was put off. Nothing is sent in plain text."""

        def call(sock: Any, *args: object, **options: object) -> object:
            do_handshake(sock)
            try:
                return method(sock, *args, **options)
            except BlockingIOError:
                raise module.SSLWantReadError(module.SSL_ERROR_WANT_READ, "The operation did not complete (read)") from None

        return call

    context_type, socket_type = module.SSLContext, module.SSLSocket
    context_type.wrap_socket = wrap_socket
    context_type.load_verify_locations = load_verify_locations
    context_type.load_default_certs = context_type.set_default_verify_paths = lambda context, *_: setattr(context, "_keeps_roots", True)
    context_type.set_alpn_protocols = lambda context, names: setattr(context, "_alpn_protocols", list(names))
    for name in ("read", "write", "recv", "recv_into", "send", "sendall"):
        setattr(socket_type, name, after_handshake(getattr(socket_type, name)))
    socket_type.connect = connect
    socket_type.connect_ex = sockets.connect_ex
    socket_type.shutdown = sockets.shutdown
    socket_type.sendfile = socket.socket.sendfile
    socket_type.do_handshake = do_handshake
    socket_type.getpeercert = getpeercert
    socket_type.pending = lambda sock: len(sockets.stream_of(sock).unread)
    socket_type.version = lambda sock: _session(sock).get("protocol")
    socket_type.selected_alpn_protocol = lambda sock: _session(sock).get("alpn")
    socket_type.cipher = _cipher
    socket_type.unwrap = lambda _sock: _refuse("Ending TLS on an open connection")
    socket_type.get_channel_binding = lambda *_: _refuse("The channel binding tls-unique")


def _cipher(sock: socket.socket) -> tuple[str, str, int] | None:
    session = _session(sock)
    return (session["cipher"], session["protocol"], 128 if "128" in session["cipher"] else 256) if "cipher" in session else None
