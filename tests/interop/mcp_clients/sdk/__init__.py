"""Tests with MCP's TypeScript SDKs and the Inspector."""
