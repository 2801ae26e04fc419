FROM mcp-v8:latest
USER root
COPY authority.crt /usr/local/share/ca-certificates/
RUN update-ca-certificates
USER mcpuser
