"""Tests with MCP's Python SDK, as a client and as a server."""
