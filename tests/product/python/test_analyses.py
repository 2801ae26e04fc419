"""Analysis scripts give the same values in a session as in native CPython with the same package versions."""

import json
import math
import random
import re
import tempfile
from pathlib import Path

from .fixtures import IS_SOAK, SEED, PythonTest
from .references import native_programs, output_of

ANALYSES = Path(__file__).parent / "analyses"
# Each function of these modules is one script.
SOURCES = {module: (ANALYSES / f"{module}.py").read_text() for module in ("sales", "measurements", "workbooks", "records")}
SCRIPTS = [f"{module}.{name}" for module, source in SOURCES.items() for name in re.findall(r"^def (\w+)", source, re.M)]
NATIVE_RUNNER = """
import json, pkgutil, sys
from loading import plain
json.dump({name: plain(pkgutil.resolve_name(name)()) for name in sys.argv[1:]}, sys.stdout)
"""


def differences(expected, actual, path="result"):
    if isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        for index, pair in enumerate(zip(expected, actual, strict=True)):
            yield from differences(*pair, f"{path}[{index}]")
        return
    # Native NumPy uses SIMD and another BLAS, which add in a different order.
    is_close = isinstance(expected, float) and isinstance(actual, float) and math.isclose(expected, actual, rel_tol=1e-9)
    if not is_close and (type(expected), expected) != (type(actual), actual):
        yield f"{path} is {actual!r:.200}, but {expected!r:.200} in native CPython"


class AnalysisTests(PythonTest):
    def test_values_equal_those_of_native_cpython(self):
        scripts = SCRIPTS if IS_SOAK else random.Random(SEED).sample(SCRIPTS, 4)
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        python = native_programs() / "python"
        # Without PYTHONTZPATH, zoneinfo would prefer the machine's time zones to the pinned tzdata.
        options = {"cwd": directory, "env": {"PYTHONPATH": str(ANALYSES), "PYTHONTZPATH": "", "TZ": "UTC", "HOME": str(directory)}}
        output_of(python, ANALYSES / "messy_files.py", str(SEED), **options)
        self.alice.call("/api/sessions", {"name": self.session, "template": "python"})
        for file in *directory.iterdir(), ANALYSES / "loading.py":
            self.alice.upload(self.session, file.name, file.read_bytes())
        expected = json.loads(output_of(python, "-c", NATIVE_RUNNER, "loading.versions", *scripts, **options))
        self.assertEqual(self.alice.result("import loading; loading.versions()", session=self.session), expected["loading.versions"])
        equal = identical = 0
        for script in scripts:
            with self.subTest(script, seed=SEED):
                module, name = script.split(".")
                # The values travel as text, because a result's integers beyond 53 bits become strings.
                code = f"{SOURCES[module]}\nimport json\njson.dumps(loading.plain({name}()))"
                actual = json.loads(self.alice.result(code, session=self.session))
                self.assertTrue(expected[script])
                self.assertEqual(list(differences(expected[script], actual))[:5], [])
                equal += 1
                identical += actual == expected[script]
        print(f"seed {SEED}: {equal} of {len(scripts)} scripts give equal values, {identical} of them bit for bit", flush=True)
