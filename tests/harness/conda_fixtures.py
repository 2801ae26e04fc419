"""Installs pinned programs from conda-forge, once for all suites."""

import shutil
import subprocess
import sys
from pathlib import Path

from .fixture_cache import CACHE_ROOT, FixtureError, create_once

PACKAGES = {
    "conda": "conda=26.7.3",
    "docker-compose": "docker-compose=2.40.1",
    "git-lfs": "git-lfs=3.7.1",
    "go": "go-nocgo=1.26.3",
    "grpcurl": "grpcurl=1.9.3",
    "helm": "kubernetes-helm=4.2.0",
    "minio": "minio-server=2025.01.20.14.49.07",
    "mise": "mise=2026.4.3",
    "mongod": "mongodb=8.3.7",
    "mysql": "mysql-client=9.6.0",
    "mysqld": "mysql-server=9.6.0",
    "nginx": "nginx=1.31.1",
    "node": "nodejs=24.16.0",
    "ollama": "ollama=0.24.0=cpu_hacd46da_0",
    "postgres": "postgresql=18.6",
    "python3.12": "python=3.12.12",
    "traefik": "traefik=3.7.1",
    "valkey-server": "valkey-server=9.1.0",
    "weed": "seaweedfs=4.18",
}


def conda_program(name: str) -> Path:
    """Returns the path of one of the programs in PACKAGES."""
    package = PACKAGES[name]

    def install(directory: Path) -> None:
        if not shutil.which("micromamba"):
            raise FixtureError(f"{name} needs micromamba: install it as https://mamba.readthedocs.io describes")
        options = ["--yes", "--quiet", "--prefix", str(directory / "env"), "--channel", "conda-forge"]
        subprocess.run(["micromamba", "create", *options, package], check=True, stdout=sys.stderr)

    return create_once(CACHE_ROOT / f"conda-{package.replace('=', '-')}", install) / "env/bin" / name
