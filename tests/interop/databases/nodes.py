"""The nodes that the tests share, and the packages that their code imports."""

import json
from functools import cache
from pathlib import Path

from tests.harness.conda_fixtures import conda_program
from tests.harness.fixture_cache import CACHE_ROOT, cache_key, create_once
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.pyodide_fixture import PypiWheel, download_from_pypi
from tests.harness.testbed import Node, reserve_port
from tests.interop.npm_workloads.package_case import JavaScriptClient, registry
from tests.product.python.fixtures import PythonNode, program, runtime_server, unique

from . import servers

VERSIONS = Path(__file__).with_name("versions.json")
# The variable of each server's login. The node has no login for the other servers.
VARIABLES = {"postgres": "DATABASE_URL", "mysql": "MYSQL_URL", "valkey": "REDIS_URL"}


def wheel_fixture():
    wheels = [PypiWheel(name, **pin) for name, pin in json.loads(VERSIONS.read_text()).items()]
    return create_once(CACHE_ROOT / "python" / f"databases-{cache_key(VERSIONS)}", lambda directory: download_from_pypi(wheels, directory))


def tls_url(server):
    return server.tls_url("localhost") if hasattr(server, "tls_url") else server.url("localhost")


@cache
def closed_port():
    """The nodes allow this port, on which nothing listens."""
    return reserve_port()


def entries(*databases):
    ports = [closed_port(), *(port for server in databases for port in (server.port, getattr(server, "tls_port", None)) if port)]
    return [f"tcp://{host}:{port}" for port in ports for host in ("localhost", "127.0.0.1")]


def database_config(databases, logins, *, authority=None):
    """Allows code and commands to reach the servers. `logins` maps variables to URLs."""
    hosts = json.dumps(entries(*databases))
    clients = json.dumps([str(conda_program(name).parents[1]) for name in ("postgres", "mysql", "valkey-server")])
    secrets = "".join(f'[secrets.{name}]\nvalue = "{url}"\nlogin = true\n' for name, url in logins.items())
    return f"""
net-ca = "{authority or servers.certificate().authority}"
timeout-secs = 120
[net.databases]
hosts = {hosts}
private = true
[commands]
allow-net = {hosts}
read-only-paths = {clients}
{secrets}"""


def default_logins():
    return {variable: tls_url(getattr(servers, name)()) for name, variable in VARIABLES.items()}


class JavaScriptNode(Node):
    def __init__(self, config, *flags, **options):
        npm_flags = f"--npm-registry={registry()}", "--npm-timeout-secs=120"
        super().__init__(program(), "--config=config.toml", *npm_flags, *flags, **options)
        (self.directory / "config.toml").write_text(config)
        self.client = JavaScriptClient(self.port)

    def new_session(self):
        """Returns the name of a session that imports the fixture's versions."""
        session = unique()
        for name in "package.json", "package-lock.json":
            self.client.upload(session, name, (npm_fixture("databases") / name).read_bytes())
        return session


@cache
def javascript_node():
    databases = [servers.postgres(), servers.mysql(), servers.valkey(), servers.mongodb(), servers.smtp()]
    node = JavaScriptNode(database_config(databases, default_logins()), "--allow-packages=*", "--allow-commands")
    return servers.resources.enter_context(node)


@cache
def index_server():
    runtime_server().add_to_index(wheel_fixture())
    return runtime_server()


@cache
def python_node(*packages):
    """Without arguments, it has the default packages."""
    node = PythonNode(packages=None, source=index_server(), name="the Python node")
    databases = [servers.postgres(), servers.mysql(), servers.mariadb(), servers.valkey(), servers.smtp()]
    node.configure(packages or None, database_config(databases, default_logins()))
    return servers.resources.enter_context(node)
