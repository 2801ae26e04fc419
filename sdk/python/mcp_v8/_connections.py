"""Gives each process its own connections. Two processes that share one would read each other's responses."""

import os
from collections.abc import Mapping
from typing import Any, Generic, TypeVar

import httpx

from .errors import Error

HttpClient = TypeVar("HttpClient", bound=httpx.Client | httpx.AsyncClient)


class Connections(Generic[HttpClient]):
    """An httpx client that is replaced after `fork()`."""

    def __init__(self, client_type: type[HttpClient], options: Mapping[str, Any]) -> None:
        self._client_type = client_type
        self._options = options
        self._client = client_type(**options)
        self._user_pid: int | None = None
        # Finalizing an inherited client could remove its sockets from the parent's event loop.
        self._inherited: list[HttpClient] = []

    def is_inherited(self) -> bool:
        return self._user_pid not in (None, os.getpid())

    def client(self) -> HttpClient:
        if self.is_inherited() and not self._client.is_closed:
            if self._options.get("transport") or any((self._options.get("mounts") or {}).values()):
                raise Error("this client's `transport` or `mounts` may hold the parent process's connections; connect after the fork")
            self._inherited.append(self._client)
            self._client = self._client_type(**self._options)
        self._user_pid = os.getpid()
        return self._client
