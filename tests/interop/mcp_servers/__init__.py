"""Tests tool calls to third-party MCP servers."""
