"""Provides `Node` to bench/files."""

from harness.testbed import Node

__all__ = ["Node"]
