"""A node under a real memory limit."""

import contextlib
import re
from concurrent.futures import ThreadPoolExecutor

from tests.harness.memory_limit import MemoryLimit
from tests.harness.testbed import Node
from tests.product.python.client import Client
from tests.product.python.fixtures import PythonNode, program, web_server


@contextlib.contextmanager
def limited(node, limit_mb, *, kernel_may_kill=False):
    with MemoryLimit(limit_mb) as limit:
        limit.confine(node)
        node.limit = limit
        with node:
            yield node
            assert kernel_may_kill or limit.kernel_kills() == 0, "the kernel has killed a process"


def python_node(*flags, limit_mb=2048):
    config = f'timeout-secs = 120\nallow-net = ["{web_server().address}"]'
    return limited(PythonNode(*flags, packages=["@default"], config=config), limit_mb)


def javascript_node(*flags, limit_mb=1024, config="", **options):
    node = Node(program(), "--config=config.toml", "--timeout-secs=120", f"--allow-net={web_server().address}", *flags)
    (node.directory / "config.toml").write_text(config)
    node.client = Client(node.port)
    return limited(node, limit_mb, **options)


def metric(node, name):
    return float(re.search(rf"^mcp_v8_{name} (\S+)", node.client.call("/metrics").decode(), re.M)[1])


def at_once(count, work):
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(work, range(count)))
