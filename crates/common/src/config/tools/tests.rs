//! Tests for the settings of MCP servers and their tools.
