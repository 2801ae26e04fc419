"""Tests the configurations in deploy/ with HAProxy, nginx and Traefik, and grpcurl."""
