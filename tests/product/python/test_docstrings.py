"""The examples in the docstrings of NumPy and pandas give the same values as in native CPython."""

import json
import sys
import tempfile
from pathlib import Path

from .fixtures import PythonTest
from .references import native_programs, output_of

EVALUATOR = Path(__file__).with_name("docstring_examples.py").read_text()
KNOWN_DIFFERENCES = {
    # Addresses, the width of pointers, and entropy.
    *("Series.nbytes", "numpy.all", "numpy.ma.ids", "numpy.ndarray", "numpy.random.Generator", "numpy.random.SeedSequence"),
    # An unspecified order, and the rounding errors of an ill-conditioned matrix.
    *("ndarray.partition", "numpy.argpartition", "numpy.partition", "numpy.linalg.inv"),
    # WebAssembly has no floating-point exceptions.
    *("numpy.errstate", "numpy.geterr", "numpy.geterrcall", "numpy.seterr", "numpy.seterrcall"),
}


class Docstrings(PythonTest):
    def test_examples_agree(self):
        code = f"{EVALUATOR}\nimport json; found = collect(); print(json.dumps([found, list(map(evaluate, found.values()))]))"
        with tempfile.TemporaryDirectory() as directory:
            examples, native = json.loads(output_of(native_programs() / "python", "-c", code, cwd=directory))
        ours = self.alice.result(f"{EVALUATOR}\nlist(map(evaluate, input))", input=list(examples.values()), timeout_ms=300_000)
        differences = {}
        for (name, statements), *outcomes in zip(examples.items(), ours, native, strict=True):
            # The native installation has fewer optional packages.
            rows = zip(statements, *outcomes, strict=True)
            if (row := next((row for row in rows if row[1] != row[2]), None)) and row[2] not in ("!ImportError", "!ModuleNotFoundError"):
                differences[name] = row
        print(f"{len(examples) - len(differences)} of {len(examples)} docstrings agree", file=sys.stderr)
        self.assertEqual({name: row for name, row in differences.items() if name not in KNOWN_DIFFERENCES}, {})
