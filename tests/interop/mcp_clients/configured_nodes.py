"""Configures the nodes that the clients connect to."""

import json
import os
import re
import uuid

from tests.harness.python_runtime import runtime_directory
from tests.harness.testbed import Cluster, Node

from .proxy import RoundRobinProxy
from .website import Website

PROGRAM = os.environ["PROGRAM"]


def approval_config(website):
    """Makes requests to the website's /approved wait for a form in the client."""
    return f"""
[tools]
approve-in-client = true
[net.approved]
hosts = ["{website.address}"]
paths = ["/approved"]
approve = true
"""


class BalancedCluster(Cluster):
    """Three nodes behind `proxy`. They require `key`, and their code can reach `website`."""

    def __init__(self, *, has_approvals=False):
        super().__init__(PROGRAM, "--auth=keys", "--config=../config.toml", environment={"MCP_V8_CLUSTER_SECRET": uuid.uuid4().hex})
        self.website = self.enter_context(Website())
        self.proxy = self.enter_context(RoundRobinProxy(self.nodes))
        approvals = approval_config(self.website) if has_approvals else ""
        (self.directory / "config.toml").write_text(f'allow-net = ["{self.website.address}"]\n{approvals}')

    def __enter__(self):
        super().__enter__()
        self.key = self.create_key("user")
        return self


class PythonNode(Node):
    """A node that is ready once it has built its Python template. `tables` is the rest of its configuration file."""

    def __init__(self, *flags, packages=(), tables=""):
        super().__init__(PROGRAM, "--config=config.toml", *flags)
        self.config = self.directory / "config.toml"
        self.config.write_text(f'[python]\nruntime = "{runtime_directory()}"\npackages = {json.dumps(packages)}\n{tables}')

    def wait_ready(self):
        super().wait_ready()
        outcome = self.wait_until("the Python template", lambda: re.search("Python is ready|cannot set up Python.*", self.log()))
        assert outcome[0] == "Python is ready", outcome[0]
