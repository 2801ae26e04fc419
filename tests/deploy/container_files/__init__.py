"""Tests the Dockerfile, .dockerignore, the Compose files and the Helm chart without a container engine."""
