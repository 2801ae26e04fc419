"""Checks the OpenAPI document and the MCP tool list with third-party tools."""
