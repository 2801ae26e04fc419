"""Starts the cluster that all tests share."""

import os
from collections.abc import Iterator

import pytest

from .cluster import ClusterTest, KeyedCluster


@pytest.fixture(scope="package", autouse=True)
def cluster() -> Iterator[None]:
    with KeyedCluster(os.environ["PROGRAM"]) as ClusterTest.cluster:
        ClusterTest.cluster.create_clients()
        yield
