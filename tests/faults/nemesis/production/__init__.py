"""The operator with --production: a cluster with a real bucket, mutual TLS and nginx, and the faults of that deployment."""
