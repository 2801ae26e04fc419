# As users write it who have read a few lines about the image.
services:
  mcp-v8:
    image: mcp-v8:latest
    ports:
      - "${MCP_V8_PUBLISH}:8080"
    volumes:
      - mcp-v8-data:/tmp/mcp-v8-heaps
volumes:
  mcp-v8-data:
