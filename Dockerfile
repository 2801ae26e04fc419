# One image for users and for the tests. Only what Docker's older builder knows too: no cache mounts.
# The compiler always runs natively, and cross-compiles if necessary. The older builder sets no platform variables.
FROM --platform=${BUILDPLATFORM:-linux} rust:1.95-slim-bookworm AS tools
# The build downloads V8 with curl, and collects the licence notices with Python.
RUN apt-get update \
 && apt-get install -y --no-install-recommends curl python3 \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /src

FROM tools AS build
ARG TARGETARCH
RUN architecture=$(echo "${TARGETARCH:-$(uname -m)}" | sed 's/amd64/x86_64/; s/arm64/aarch64/') \
 && echo "$architecture" >/architecture \
 && if [ "$architecture" != "$(uname -m)" ]; then \
      apt-get update \
      && apt-get install -y --no-install-recommends "g++-$(tr _ - </architecture)-linux-gnu" \
      && rustup target add "$architecture-unknown-linux-gnu"; \
    fi
COPY . .
# What `mcp-v8 --version` tells beside the version, since there is no repository here:
#   docker build --build-arg BUILD_COMMIT="$(git log -1 --format='%h %cs')" .
ARG BUILD_COMMIT
RUN program=$(packaging/build "$(cat /architecture)") && ln "$program" mcp-v8
RUN mkdir licences \
 && cp LICENSE-MIT LICENSE-APACHE licences/ \
 && python3 packaging/licences.py "$(cat /architecture)" >licences/THIRD-PARTY

FROM debian:bookworm-slim
# The init passes signals on and reaps what is orphaned, which a process with the number 1 must do. Buckets are reached
# by https, which needs the authorities' certificates. A volume takes over whose the directory is that it is mounted at.
# Bubblewrap and git are for shell commands (docs/commands-setup.md).
RUN apt-get update \
 && apt-get install -y --no-install-recommends bubblewrap ca-certificates git netbase tini \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --uid 1000 --create-home --shell /usr/sbin/nologin mcpuser \
 && install --directory --owner mcpuser --group mcpuser /data \
 && install --directory --owner mcpuser --group mcpuser --mode 0700 /tmp/mcp-v8-heaps
COPY --from=build /src/mcp-v8 /usr/local/bin/mcp-v8
COPY --from=build /src/licences /usr/share/doc/mcp-v8

# Defaults by environment and not by the command, so that they hold as well for
# `docker run IMAGE mcp-v8 --http-port 3000`, which replaces the command. In a container the network
# decides who reaches the port, so every host name is allowed. `docker stop` kills after 10 seconds.
ENV MCP_V8_HTTP_PORT=8080 \
    MCP_V8_BIND_HOST=0.0.0.0 \
    MCP_V8_ALLOWED_HOSTS=* \
    MCP_V8_DRAIN_TIMEOUT_SECS=8
USER mcpuser
EXPOSE 8080
HEALTHCHECK --interval=10s --timeout=5s --start-period=20s --retries=3 CMD ["mcp-v8", "health"]
ENTRYPOINT ["tini", "--"]
CMD ["mcp-v8"]
