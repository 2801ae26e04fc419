"""NumPy's floating-point matrix products, which the worker's kernel computes."""

import tempfile
import unittest
from pathlib import Path

from .fixtures import IS_SOAK, SEED, plain_node, unique
from .references import native_programs, output_of

PROGRAMS = Path(__file__).with_name("product_programs.py")
BATCH_SIZE = 900
SQUARE = "import numpy as np\nm = np.random.default_rng(1).standard_normal((301, 301))\n"


class Products(unittest.TestCase):
    def setUp(self):
        self.client = plain_node().client
        self.session = unique()

    def test_seeded_products_agree_with_native_numpy(self):
        for batch in range(10 if IS_SOAK else 1):
            first = (SEED * 10 + batch) * BATCH_SIZE
            with tempfile.NamedTemporaryFile() as expected:
                output_of(native_programs() / "python", "-P", PROGRAMS, expected.name, str(first), str(first + BATCH_SIZE))
                self.client.result(PROGRAMS.read_text(), session=self.session)
                self.client.upload(self.session, "expected", expected.read())
            self.assertEqual(self.client.result("disagreements('expected')", session=self.session), [])

    def test_float64_results_have_the_bits_of_a_plain_loop(self):
        code = "plain = sum(np.outer(m[:, term], m[term]) for term in range(len(m)))\n[(m @ m == plain).all(), (m.dot(m) == plain).all()]"
        self.assertEqual(self.client.result(SQUARE + code), [True, True])

    def test_every_entry_point_keeps_long_float32_sums_accurate(self):
        # NumPy's own loops stop counting at 2 ** 24, so this also shows that each call reaches the kernel.
        code = """
import numpy as np
a = np.broadcast_to(np.float32(1), (1, 2**24 + 512))
products = a @ a.T, np.matmul(a, a[0]), np.dot(a[0], a[0]), a.dot(a.T), np.tensordot(a, a, (1, 1)), np.asmatrix(a) * a.T
[product.item() - 2**24 for product in products]"""
        self.assertEqual(self.client.result(code), [512] * 6)

    def test_dot_keeps_its_interface(self):
        code = """
import inspect, pickle, pandas as pd
class Duck:
    def __array_function__(self, function, types, args, kwargs): return function == np.dot
frame = pd.DataFrame(m)
[np.dot(m, Duck()), np.allclose(frame.dot(frame), m @ m), np.allclose(np.dot(frame, frame[0]), m @ m[:, 0]),
 str(inspect.signature(np.dot)), pickle.loads(pickle.dumps(np.dot))([1.0], [2.0]), "Dot product" in np.dot.__doc__]"""
        self.assertEqual(self.client.result(SQUARE + code), [True, True, True, "(a, b, out=None)", 2.0, True])
        error = self.client.error(SQUARE + "m.dot(m[1:])")
        self.assertEqual((error["name"], error["line"]), ("ValueError", 3))
        self.assertIn("not aligned", error["message"])
        self.assertNotIn("_mcp_v8", error["stack"])

    def test_a_long_product_ends_at_the_time_limit(self):
        self.client.result("import numpy as np\nkept = 1\nlong = np.broadcast_to(1.0, (4000, 2**15))", session=self.session)
        reply = self.client.run("kept = 2\nlong @ long.T", session=self.session, timeout_ms=2000)
        self.assertEqual(reply["status"], "timed_out", reply)
        # On a busy machine, the worker may be killed before it reports its position.
        self.assertEqual(reply["error"].get("line", 2), 2)
        self.assertEqual(self.client.result("kept", session=self.session), 1)

    def test_a_view_beyond_the_memory_loses_only_its_run(self):
        self.client.result(SQUARE, session=self.session)
        code = "np.lib.stride_tricks.as_strided(m, strides=(2**23, 8)) @ m"
        self.assertEqual(self.client.error(code, session=self.session)["code"], "python_crashed")
        self.assertEqual(self.client.result("(m @ m).shape", session=self.session), [301, 301])
