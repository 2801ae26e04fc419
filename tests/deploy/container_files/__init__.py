"""Tests the Dockerfile, .dockerignore and the Compose files without a container engine."""
