"""The worker's side of a Python run: loading, memory, stacks and the size of deltas."""

import statistics

from .fixtures import PythonTest


class Worker(PythonTest):
    def result(self, code, **fields):
        return self.alice.result(code, session=self.session, **fields)

    def error(self, code, **fields):
        return self.alice.error(code, session=self.session, **fields)

    def delta_sizes(self):
        return [commit["delta_bytes"] for commit in self.alice.call(f"/api/sessions/{self.session}/log")["commits"]]

    def test_an_unfinished_load_is_not_committed(self):
        self.result("WebAssembly.instantiate = () => new Promise(() => {}); 0", language="javascript")
        error = self.error("1")
        self.assertEqual(error["code"], "python_crashed")
        self.assertIn("did not finish loading", error["message"])
        self.assertEqual(len(self.delta_sizes()), 1)

    def test_the_memory_limit_raises_and_ends_with_its_run(self):
        self.assertEqual(self.error("kept = 7\nbytearray(900 << 20)", memory_mb=300)["name"], "MemoryError")
        self.assertEqual(self.error("import asyncio\nawait asyncio.Event().wait()", memory_mb=300)["code"], "never_settles")
        self.assertEqual(self.result("new WebAssembly.Memory({initial: 1}).grow(14400)", language="javascript"), 1)
        self.assertEqual(self.result("kept"), 7)

    def test_webassembly_traps_in_a_heap_with_guard_regions(self):
        self.result("0")
        # `f(address)` loads from a memory of one page.
        code = """const hex = '0061736d0100000001060160017f017f030201000503010001070501016600000a0901070020002802000b';
            const { f } = new WebAssembly.Instance(new WebAssembly.Module(Buffer.from(hex, 'hex'))).exports;
            [65536, -1, 0].map((address) => { try { return f(address) } catch (error) { return error.name } })"""
        self.assertEqual(self.result(code, language="javascript"), ["RuntimeError", "RuntimeError", 0])

    def test_both_languages_can_use_a_name(self):
        self.result("total = 1")
        self.result("let total = 2", language="javascript")
        listed = self.alice.call(f"/api/sessions/{self.session}/variables")["variables"]
        self.assertEqual({variable["name"]: variable["text"] for variable in listed}, {"total": "2", "total (Python)": "1"})

    def test_a_small_run_has_a_small_delta(self):
        self.result("n = 0")
        for expected in range(1, 21):
            self.assertEqual(self.result("n += 1; n"), expected)
        self.assertLess(statistics.median(self.delta_sizes()), 8000)
