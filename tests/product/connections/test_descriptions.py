"""What a model is told about its databases."""

from tests.harness.databases import DATABASE, PASSWORD

from .fixtures import ConnectionTest, postgres, valkey


class Descriptions(ConnectionTest):
    def description(self, **fields):
        return self.client.call("/api/code-tool", fields)["description"]

    def test_the_tools_name_each_database_by_its_variable(self):
        tools = self.client.call("/mcp", {"jsonrpc": "2.0", "id": 1, "method": "tools/list"})["result"]["tools"]
        (run_js,) = [tool["description"] for tool in tools if tool["name"] == "run_js"]
        for text in run_js, self.description():
            self.assertIn(f"process.env.DATABASE_URL (PostgreSQL, database {DATABASE})", text)
            self.assertIn("process.env.REDIS_URL (Redis", text)
            self.assertIn("undoes no write", text)
            self.assertNotIn(PASSWORD, text)

    def test_a_restriction_hides_the_other_databases(self):
        self.client.call("/api/sessions", {"name": self.name, "allow_net": [valkey().entry()]})
        for text in self.description(allow_net=[valkey().entry()]), self.description(session=self.name):
            self.assertIn("REDIS_URL", text)
            self.assertNotIn("DATABASE_URL", text)
        self.assertNotIn("Databases", self.description(allow_net=[f"127.0.0.1:{postgres().port}"]))
