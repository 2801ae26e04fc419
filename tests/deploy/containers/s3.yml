# No image of an S3 server can be had everywhere: the one of the examples takes its place, with https in front of it.
services:
  mcp-v8:
    image: "${MCP_V8_IMAGE}"
  s3:
    image: debian:bookworm-slim
    entrypoint: ["/s3_server", "0.0.0.0:9000", "/data", "heaps"]
    environment:
      AWS_ACCESS_KEY_ID: "${AWS_ACCESS_KEY_ID}"
      AWS_SECRET_ACCESS_KEY: "${AWS_SECRET_ACCESS_KEY}"
    volumes:
      - "${S3_SERVER:?the program of the example s3_server}:/s3_server:ro"
  tls:
    profiles: ["s3"]
    image: haproxy:3.2
    command: ["haproxy", "-W", "-db", "-f", "/haproxy.cfg"]
    network_mode: "service:s3"
    volumes:
      - ./tests/deploy/containers/tls.cfg:/haproxy.cfg:ro
      - "${S3_CERTIFICATE}:/certificate:ro"
