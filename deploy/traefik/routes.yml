# Balances requests across three nodes. traefik.yml loads this file.
http:
  routers:
    api:
      entryPoints: [api]
      rule: PathPrefix(`/`)
      middlewares: [prefix, retry]
      service: api
    # `retry` rejects a body above its limit with 413, so bodies from 20 MB and uploads of unknown size bypass it.
    # This router takes priority because its rule is longer.
    uploads:
      entryPoints: [api]
      rule: HeaderRegexp(`Content-Length`, `^([2-9]|\d{2,})\d{7}$`) || (Method(`PUT`) && !HeaderRegexp(`Content-Length`, `.`))
      middlewares: [prefix, reconnect]
      service: api
    sse:
      entryPoints: [sse]
      rule: PathPrefix(`/`)
      middlewares: [prefix, retry]
      service: sse

  middlewares:
    # Every path is also served under /js. Traefik sets X-Forwarded-Prefix, which the nodes add to their links.
    prefix:
      stripPrefix:
        prefixes: [/js]
    # Traefik retries a network error only if it has sent nothing, and 503 means that the node did nothing.
    # Never add 502 or 504: the node may have received the request, so code would run twice.
    retry:
      retry:
        # Round robin may choose the same node again, so the attempts must outlast a health check's interval.
        attempts: 10
        initialInterval: 100ms
        status: ["503"]
        retryNonIdempotentMethod: true
        # Bodies are held in memory for a retry. This is the default of --body-bytes-max.
        maxRequestBodyBytes: 25165824
    reconnect:
      retry:
        attempts: 10
        initialInterval: 100ms

  services:
    api:
      loadBalancer:
        serversTransport: nodes
        healthCheck:
          path: /readyz
          interval: 500ms
          timeout: 3s
        servers:
          - url: http://n1:8080
          - url: http://n2:8080
          - url: http://n3:8080
    # A drained node forwards MCP runs, and retries cover a stopped one.
    sse:
      loadBalancer:
        serversTransport: nodes
        servers:
          - url: http://n1:8081
          - url: http://n2:8081
          - url: http://n3:8081

  serversTransports:
    nodes:
      # A request on a reused connection could arrive just as the node closes it, and could not be retried.
      maxIdleConnsPerHost: -1
      forwardingTimeouts:
        dialTimeout: 2s
        # Longer than the longest execution.
        responseHeaderTimeout: 10m
