"""Selects the binary under test for the fixtures that this suite shares with the suite `python`."""

from tests.product.python.conftest import shared_nodes

__all__ = ["shared_nodes"]
