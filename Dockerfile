# The image for users and for the tests. It avoids cache mounts, which Docker's legacy builder does not support.
# The compiler always runs natively, and cross-compiles if necessary. The legacy builder sets no platform variables.
FROM --platform=${BUILDPLATFORM:-linux} rust:1.95-slim-bookworm AS tools
# The build downloads V8 with curl, and collects the licence notices with Python.
RUN apt-get update \
 && apt-get install -y --no-install-recommends curl python3 \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /src

FROM tools AS outline
COPY . .
RUN python3 packaging/outline.py /outline

FROM tools AS build
ARG TARGETARCH
RUN architecture=$(echo "${TARGETARCH:-$(uname -m)}" | sed 's/amd64/x86_64/; s/arm64/aarch64/') \
 && echo "$architecture" >/architecture \
 && if [ "$architecture" != "$(uname -m)" ]; then \
      apt-get update \
      && apt-get install -y --no-install-recommends "g++-$(tr _ - </architecture)-linux-gnu" \
      && rustup target add "$architecture-unknown-linux-gnu"; \
    fi
# The outline changes only with the manifests, so a change of our sources reuses the compiled dependencies.
COPY --from=outline /outline .
RUN packaging/build "$(cat /architecture)" --dependencies
COPY . .
# The commit that `mcp-v8 --version` prints. The build context has no Git repository, so pass it:
#   docker build --build-arg BUILD_COMMIT="$(git log -1 --format='%h %cs')" .
ARG BUILD_COMMIT
RUN program=$(packaging/build "$(cat /architecture)") && ln "$program" mcp-v8
RUN mkdir licences \
 && cp LICENSE-MIT LICENSE-APACHE licences/ \
 && python3 packaging/licences.py "$(cat /architecture)" >licences/THIRD-PARTY \
 && packaging/manual manual

FROM debian:bookworm-slim AS runtime
# Tini runs as PID 1 to forward signals and reap orphans. HTTPS requests need the root certificates.
# A new volume inherits the owner of its mount point, so the data directories are created here.
# Bubblewrap and git are for shell commands (docs/commands-setup.md).
RUN apt-get update \
 && apt-get install -y --no-install-recommends bubblewrap ca-certificates git netbase tini \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --uid 1000 --create-home --shell /usr/sbin/nologin mcpuser \
 && install --directory --owner mcpuser --group mcpuser /data \
 && install --directory --owner mcpuser --group mcpuser --mode 0700 /tmp/mcp-v8-heaps
COPY --from=build /src/mcp-v8 /usr/local/bin/mcp-v8
COPY --from=build /src/licences /usr/share/doc/mcp-v8
COPY --from=build /src/manual /usr/share/mcp-v8

# The defaults are variables so that they still apply if the command is replaced, as in
# `docker run IMAGE mcp-v8 --http-port 3000`. `container` tells the node that its default gateway is the host, which
# needs no key. The drain timeout is shorter than the 10 seconds after which `docker stop` kills the process.
ENV MCP_V8_HTTP_PORT=8080 \
    MCP_V8_BIND_HOST=0.0.0.0 \
    MCP_V8_DRAIN_TIMEOUT_SECS=8 \
    container=oci
USER mcpuser
EXPOSE 8080
HEALTHCHECK --interval=10s --timeout=5s --start-period=20s --retries=3 CMD ["mcp-v8", "health"]
ENTRYPOINT ["tini", "--"]
CMD ["mcp-v8"]

# The same image with Python, Node.js, a C and C++ compiler and common utilities, for shell commands and MCP servers:
#   docker build --target toolchains --tag mcp-v8:toolchains .
FROM runtime AS toolchains
USER root
RUN apt-get update \
 && apt-get install -y --no-install-recommends \
      build-essential cmake curl pkg-config python-is-python3 python3-dev python3-pip python3-venv \
      file jq less procps ripgrep sqlite3 unzip wget xz-utils zip \
 && rm -rf /var/lib/apt/lists/*
# Debian 12's Node.js no longer gets fixes, so this one comes from the official image.
COPY --from=node:24-bookworm-slim /usr/local/bin/node /usr/local/bin/node
COPY --from=node:24-bookworm-slim /usr/local/include/node /usr/local/include/node
COPY --from=node:24-bookworm-slim /usr/local/lib/node_modules/npm /usr/local/lib/node_modules/npm
# The links in /usr/bin are for scripts and mcp.json files that name Debian's paths.
RUN ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/local/bin/npm \
 && ln -s ../lib/node_modules/npm/bin/npx-cli.js /usr/local/bin/npx \
 && ln -s /usr/local/bin/node /usr/local/bin/npm /usr/local/bin/npx /usr/bin/ \
 && ln -s /usr/local/bin/node /usr/bin/nodejs \
 && npx --version
USER mcpuser

# The last stage is the default target.
FROM runtime
