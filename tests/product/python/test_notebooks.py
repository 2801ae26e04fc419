"""Each notebook under the directory NOTEBOOKS gives the same outputs in a session as in a native Jupyter kernel."""

import json
import math
import os
import re
import shutil
import tempfile
from pathlib import Path

from .fixtures import PythonTest, unique
from .jupyter import ANALYSIS_PACKAGES, run_in_session, run_natively

DIRECTORY = Path(os.environ.get("NOTEBOOKS") or Path(__file__).with_name("notebooks"))
# Both sides get the same random numbers, and the sandbox's settings for tables. Warnings name other files on each side.
PRELUDE = """
__import__("sys").stderr = __import__("io").StringIO()
__import__("random").seed(1)
__import__("numpy").random.seed(1)
__import__("pandas").set_option("display.max_columns", 30, "display.width", 160)
"""
FLOAT = re.compile(r"(-?\d+\.\d+(?:e[-+]\d+)?)")


def are_texts_equal(expected, actual):
    """Ignores addresses and the last line break. Native NumPy adds floats in another order."""
    left, right = (FLOAT.split(re.sub(r"0x[0-9a-f]{5,}", "0x", text or "").rstrip("\n")) for text in (expected, actual))
    return (
        len(left) == len(right)
        and left[::2] == right[::2]
        and all(
            math.isclose(float(one), float(other), rel_tol=1e-9, abs_tol=1e-12) for one, other in zip(left[1::2], right[1::2], strict=True)
        )
    )


def are_equal(expected, actual):
    # A kernel shows a returned figure twice.
    has_same_pictures = min(expected["pictures"], 1) <= actual["pictures"] <= expected["pictures"]
    texts = (are_texts_equal(expected[key], actual[key]) for key in ("output", "result"))
    return expected["error"] == actual["error"] and has_same_pictures and all(texts)


class Notebooks(PythonTest):
    def run_natively(self, notebook, cells):
        with tempfile.TemporaryDirectory() as directory:
            shutil.copytree(notebook.parent, directory, dirs_exist_ok=True)
            return run_natively(cells, directory, ANALYSIS_PACKAGES if "NOTEBOOKS" in os.environ else ())

    def differences(self, notebook):
        """Returns the descriptions of the differing cells, the number of cells, and the number of those that vary natively."""
        cells = [PRELUDE, *("".join(cell["source"]) for cell in json.loads(notebook.read_text())["cells"] if cell["cell_type"] == "code")]
        session = unique()
        self.alice.result("", session=session)
        for file in filter(Path.is_file, notebook.parent.rglob("*")):
            self.alice.upload(session, str(file.relative_to(notebook.parent)), file.read_bytes())
        expected = self.run_natively(notebook, cells)
        actual = [run_in_session(self.alice, session, source) for source in cells]
        differing = [index for index in range(len(cells)) if not are_equal(expected[index], actual[index][0])]
        # A cell that prints a time, or numbers without a seed, also differs between two native runs.
        repeated = self.run_natively(notebook, cells) if differing else expected
        stable = [index for index in differing if are_equal(expected[index], repeated[index])]
        descriptions = [
            f"{cells[index]!r:.300}\n  native {expected[index]!r:.600}\n  ours   {actual[index][0]!r:.600}\n"
            f"  {actual[index][1].get('error', {}).get('message', ''):.300} {actual[index][1].get('warnings', '')}"
            for index in stable
        ]
        return descriptions, len(cells) - 1, len(differing) - len(stable)

    def test_outputs_equal_those_of_a_kernel(self):
        notebooks = sorted(DIRECTORY.rglob("*.ipynb"))
        self.assertTrue(notebooks, f"{DIRECTORY} has no notebooks")
        failed = []
        for notebook in notebooks:
            descriptions, count, varying = self.differences(notebook)
            print(
                f"{notebook.name}: {count} cells, {len(descriptions)} differ, {varying} vary natively", *descriptions, sep="\n", flush=True
            )
            failed += [notebook.name] if descriptions else []
        print(f"{len(notebooks) - len(failed)} of {len(notebooks)} notebooks give the same outputs", flush=True)
        self.assertEqual(failed, [])
