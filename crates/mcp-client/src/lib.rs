//! Connections to other MCP servers, whose tools code can call.
