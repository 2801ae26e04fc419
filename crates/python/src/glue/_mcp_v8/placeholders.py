"""Gives `hmac` and `hashlib` the worker's rules for the placeholders of secrets. Only a heap with a secret loads this."""

import json
from collections.abc import Callable
from functools import cache, update_wrapper, wraps
from typing import Any, Self

from _mcp_v8_bridge import is_equal_to_secret, is_secret_key, refuse_placeholders, secret_hmac, secret_patterns
from pyodide.ffi import JsException

from .builtin_types import set_method
from .hooks import after_import

# The worker searches only this much of each end.
SEARCHED_BYTES = 4096
# It also recognises a placeholder that is cut to this length or more.
CUT_BYTES_MIN = 12


def install() -> None:
    """Called whenever the secrets change."""
    _patterns.cache_clear()
    _patch_modules()


@cache
def _patch_modules() -> None:
    after_import("hashlib", _patch_hashlib)
    after_import("hmac", _patch_hmac)
    after_import("secrets", _patch_comparison)


@cache
def _patterns() -> list[list[bytes]]:
    """The forms of the placeholders, and the whole keys that result from decoding one."""
    return [[text.encode("latin-1") for text in texts] for texts in json.loads(secret_patterns())]


def _has_placeholder(data: object) -> bool:
    if isinstance(data, memoryview) and data.nbytes <= 2 * SEARCHED_BYTES:
        data = data.tobytes()
    if not isinstance(data, (bytes, bytearray)):
        return False
    if len(data) > 2 * SEARCHED_BYTES:
        data = data[:SEARCHED_BYTES] + data[-SEARCHED_BYTES:]
    for form in _patterns()[0]:  # noqa: SIM110 (a generator is slower than a short hash)
        if form in data or (CUT_BYTES_MIN <= len(data) < len(form) and form.startswith(data)):
            return True
    return False


def _ask[Result](function: Callable[..., Result], *arguments: Any) -> Result:
    try:
        return function(*(value if isinstance(value, str) else bytes(value).decode("latin-1") for value in arguments))
    except JsException as error:
        raise ValueError(error.message) from None


def _check(data: object) -> None:
    if _has_placeholder(data):
        _ask(refuse_placeholders, data)


def _guard_updates(hash_type: Any) -> None:
    original = hash_type.update

    @wraps(original)
    def update(self: object, data: object, /) -> None:
        _check(data)
        original(self, data)

    set_method(hash_type, "update", update)


class _Constructor:
    """Like the built-in function that it wraps, this does not become a method when a class stores it."""

    def __init__(self, name: str, original: Callable[..., object]) -> None:
        update_wrapper(self, original, updated=())
        self.__module__ = "hashlib"
        self._name = name
        self._original = original

    def __call__(self, *arguments: object, **options: object) -> object:
        for value in (*arguments, *options.values()):
            _check(value)
        return self._original(*arguments, **options)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._original, name)

    def __instancecheck__(self, value: object) -> bool:
        return isinstance(value, self._original)  # type: ignore[arg-type]

    def __reduce__(self) -> str:
        return self._name


def _patch_hashlib(module: Any) -> None:
    for hash_type in {type(module.new(name)) for name in module.algorithms_guaranteed}:
        _guard_updates(hash_type)
    for name in "new", *module.algorithms_guaranteed:
        setattr(module, name, _Constructor(name, getattr(module, name)))


class _SecretHmac:
    """The state of an `hmac.HMAC` whose key is a secret. The node computes the digest in one call."""

    def __init__(self, key: bytes, name: str, digest_size: int, message: bytes = b"") -> None:
        self.name = name
        self.digest_size = digest_size
        self._key = key
        self._message = bytearray(message)

    def update(self, data: bytes) -> None:
        self._message += memoryview(data)

    def copy(self) -> Self:
        return type(self)(self._key, self.name, self.digest_size, bytes(self._message))

    def hexdigest(self) -> str:
        return _ask(secret_hmac, self.name.removeprefix("hmac-").replace("_", "-"), self._key, self._message)

    def digest(self) -> bytes:
        return bytes.fromhex(self.hexdigest())


def _patch_hmac(module: Any) -> None:
    initialize, update, digest = module.HMAC.__init__, module.HMAC.update, module.digest

    def is_secret(key: Any) -> bool:
        return (_has_placeholder(key) or (isinstance(key, (bytes, bytearray)) and key in _patterns()[1])) and _ask(is_secret_key, key)

    @wraps(initialize)
    def initialize_with_secret(self: Any, key: bytes, msg: bytes | None = None, digestmod: object = "") -> None:
        if is_secret(key):
            initialize(self, b"", None, digestmod)
            self._hmac = _SecretHmac(bytes(key), self.name, self.digest_size)
        else:
            initialize(self, key, None, digestmod)
        if msg is not None:
            self.update(msg)

    @wraps(update)
    def checked_update(self: Any, msg: bytes) -> None:
        if not isinstance(self._hmac, _SecretHmac):
            _check(msg)
        update(self, msg)

    @wraps(digest)
    def digest_with_secret(key: bytes, msg: bytes, digest: object, _original: Callable[..., bytes] = digest) -> bytes:
        if is_secret(key) or _has_placeholder(msg):
            return bytes(module.HMAC(key, msg, digest).digest())
        return _original(key, msg, digest)

    module.HMAC.__init__ = initialize_with_secret
    module.HMAC.update = checked_update
    module.digest = digest_with_secret
    _patch_comparison(module)


def _patch_comparison(module: Any) -> None:
    original = module.compare_digest

    @wraps(original)
    def compare_digest(left: Any, right: Any, /) -> bool:
        # This also checks the types.
        is_equal: bool = original(left, right)
        sides = [side.encode() if isinstance(side, str) else side for side in (left, right)]
        return _ask(is_equal_to_secret, *sides) if any(map(_has_placeholder, sides)) else is_equal

    module.compare_digest = compare_digest
