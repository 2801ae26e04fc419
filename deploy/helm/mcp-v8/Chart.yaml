apiVersion: v2
name: mcp-v8
description: A clustered service that runs JavaScript, TypeScript and Python for AI agents, over MCP and HTTP
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.27.0-0"
