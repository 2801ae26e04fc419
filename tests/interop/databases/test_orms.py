"""An ORM finds its driver, which the code neither imports nor declares."""

import pytest

from tests.product.python.fixtures import unique

from . import nodes

SQL = "select 'seven' as n"
QUERIES = {
    "sequelize": '(await new (require("npm:sequelize@6.37.8").Sequelize)(url, { logging: false }).query(SQL))[0]',
    "knex": 'await require("npm:knex@3.3.0")({ client: driver, connection: url }).select().fromRaw(`(${SQL}) as t`)',
    "typeorm": '(await new (require("npm:typeorm@1.1.4").DataSource)({ type, url }).initialize()).query(SQL)',
    "drizzle": """(await import(`npm:drizzle-orm@0.45.4/${driver === "pg" ? "node-postgres" : driver}`)).drizzle(url).execute(SQL)
        .then((result) => result.rows ?? result[0])""",
    "drizzle-required": """require(`npm:drizzle-orm@0.45.4/${driver === "pg" ? "node-postgres" : driver}`).drizzle(url).execute(SQL)
        .then((result) => result.rows ?? result[0])""",
}


@pytest.mark.parametrize("query", QUERIES.values(), ids=QUERIES)
@pytest.mark.parametrize(("driver", "server"), [("pg", "postgres"), ("mysql2", "mysql")])
def test_the_driver_is_installed_on_demand(query, driver, server):
    client, session = nodes.javascript_node().client, unique()
    names = f"const driver = {driver!r}, type = {server!r}, url = process.env.{nodes.VARIABLES[server]}, SQL = {SQL!r};"
    assert client.result(f"{names}\nawait ({query})", session=session) == [{"n": "seven"}]
    installed = {package["name"] for package in client.call(f"/api/sessions/{session}/packages")["packages"]}
    assert installed & {"pg", "mysql2", "pg-native", "mysql", "sqlite3", "mongodb"} == {driver}
