"""Runs the official MCP conformance suite."""
