image: {repository: registry.example/mcp-v8}
