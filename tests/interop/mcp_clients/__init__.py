"""Tests with MCP's TypeScript SDKs, with coding applications, and with the reference servers."""
