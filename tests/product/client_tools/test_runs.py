"""Client calls of ordinary runs."""

from tests.harness.testbed import wait_until

from .cluster import ClusterTest
from .protocol import Json

ECHO = {"name": "echo"}
ORDERS = {
    "name": "list-orders",
    "description": "Lists the orders of a customer",
    "input_schema": {
        "type": "object",
        "properties": {"customer": {"$ref": "#/$defs/Id"}},
        "required": ["customer"],
        "$defs": {"Id": {"type": "integer"}},
    },
}


class RunTests(ClusterTest):
    def end_of(self, code: str, *tools: Json, **fields: Json) -> Json:
        """Runs code whose calls are answered with their own arguments as the body."""
        name, end = self.cluster.alice.run({"code": code, "tools": tools, **fields}, lambda arguments: arguments)[-1]
        self.assertEqual((name, end["status"]), ("end", "completed"), end)
        return end

    def test_output_and_calls_arrive_in_order_through_every_node(self) -> None:
        code = "console.log('before'); const n = await tools.list_orders({customer: '9007199254740993'}); console.log(n); n"
        for _ in self.cluster.ports:
            events = self.cluster.alice.run({"code": code, "tools": [ORDERS], "session": "order"}, lambda _: {"result": 7})
            self.assertEqual([name for name, _ in events], ["start", "line", "call", "line", "end"], events)
            self.assertEqual((events[2][1]["tool"], events[2][1]["arguments"]), ("list-orders", {"customer": 9007199254740993}))
            self.assertEqual((events[-1][1]["result"], events[-1][1]["calls"][0]["host"]), (7, "list_orders"))

    def test_results_are_exact(self) -> None:
        values = [None, False, 0, "", "123", "null", "a\nb\u2028é", [], {"isError": True}]
        code = """[await Promise.all(input.map(result => tools.echo({result}))), typeof await tools.echo(),
            await tools.echo({error: 'no stock'}).catch(error => [error.name, error.code, error.message])]"""
        self.assertEqual(
            self.end_of(code, ECHO, input=values)["result"], [values, "undefined", ["ToolError", "tool_error", "echo: no stock"]]
        )

    def test_many_and_large_calls(self) -> None:
        code = """[await Promise.all(Array.from({length: 150}, (_, result) => tools.echo({result}))),
            (await tools.echo({result: 'x'.repeat(1e6)})).length]"""
        self.assertEqual(self.end_of(code, ECHO)["result"], [list(range(150)), 1_000_000])

    def test_tools_are_listed_validated_and_gated(self) -> None:
        code = """const calls = [tools.list_orders({customer: 'c1'}), tools.list_order({}), tools.refund({})];
            [await Promise.all(calls.map(call => call.catch(error => error.code))), Object.keys(tools), ALL_TOOLS,
             (await searchTools('orders'))[0].signature]"""
        codes, keys, names, signature = self.end_of(code, ORDERS, {"name": "refund"}, allow_net=[])["result"]
        self.assertEqual(codes, ["invalid_arguments", "tool_not_found", "approval_required"])
        self.assertEqual([keys, names], [["list-orders", "refund"]] * 2)
        self.assertIn("customer: number", signature)

    def test_invalid_declarations_are_refused(self) -> None:
        cases = [[{"name": name}] for name in ("github", "a.b", "", "then", "mcp__a__b")]
        cases += [[ECHO, ECHO], [{"name": f"t{index}"} for index in range(257)], [{**ECHO, "input_schema": {"type": "string"}}]]
        for tools in cases:
            for path in "/api/exec", "/api/tasks":
                status, problem = self.cluster.alice.send(path, {"code": "1", "tools": tools}, "text/event-stream")
                self.assertEqual((status, problem["field"]), (400, "tools"), problem)
        self.assertIn("must be streamed", self.cluster.alice.send("/api/exec", {"code": "1", "tools": [ECHO]})[1]["detail"])

    def test_retries_and_replays_call_nothing(self) -> None:
        request = {"code": "await tools.echo({})", "tools": [ECHO], "session": "journal", "idempotency_key": "once"}
        heap = self.cluster.alice.run(request, lambda _: {"result": 5})[-1][1]["heap"]
        self.assertEqual(self.cluster.alice.run(request, self.fail)[-1][1]["result"], 5)
        replay = {"code": request["code"], "session": "replay", "replies_of": heap}
        self.assertEqual(self.cluster.alice.call("/api/exec", replay)["result"], 5)

    def test_only_the_caller_answers_and_only_once(self) -> None:
        cluster = self.cluster
        with cluster.alice.stream("/api/exec", {"code": "await tools.echo({})", "tools": [ECHO]}) as events:
            execution = next(events)[1]["execution_id"]
            path = f"/api/executions/{execution}/calls/{next(events)[1]['call_id']}/result"
            for client, status in [(cluster.bob, 404), (cluster.colleague, 403), (cluster.admin, 403)] * 3:
                self.assertEqual(client.send(path, {"result": 1})[0], status)
            self.assertEqual(cluster.alice.send(path, {"result": 1, "error": "both"})[0], 400)
            self.assertEqual(cluster.alice.send(path, {"result": "x" * (8 << 20)})[0], 413)
            self.assertEqual([cluster.alice.call(path, {"result": result})["accepted"] for result in (2, 3)], [True, False])
            self.assertEqual(next(events)[1]["result"], 2)

        def audited() -> int:
            lines = [line for log in cluster.directory.glob("*/audit") for line in log.read_text().splitlines()]
            return sum(execution in line and "answerExecutionCall" in line and "colleague" in line for line in lines)

        wait_until("the audit entries", lambda: audited() == 3)

    def after_disconnect(self, request: Json) -> Json:
        with self.cluster.alice.stream("/api/exec", request) as events:
            path = f"/api/executions/{next(events)[1]['execution_id']}"
            next(events)
        wait_until("the run to end", lambda: self.cluster.alice.call(path)["status"] != "running")
        return self.cluster.alice.call(path)

    def test_a_disconnect_leaves_the_outcome_unknown(self) -> None:
        code = "const echo = n => tools.echo({n}).catch(error => error.code); [await echo(1), await echo(1), await echo(2)]"
        for _ in self.cluster.ports:
            end = self.after_disconnect({"code": code, "tools": [ECHO], "session": "gone"})
            self.assertEqual(end["result"], ["outcome_unknown", "outcome_unknown", "connection_lost"])

    def test_a_disconnect_cancels_a_run_without_tools(self) -> None:
        end = self.after_disconnect({"code": "console.log(1); await new Promise(resolve => setTimeout(resolve, 100_000))"})
        self.assertEqual(end["status"], "cancelled")
