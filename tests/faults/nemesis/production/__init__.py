"""The operator with --production: a cluster with a real bucket, mutual TLS and nginx, and the faults of that deployment."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
