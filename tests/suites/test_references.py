"""The check of references finds planted errors, and the pages in tests/ link to what exists."""

from pathlib import Path

import pytest
from catalog import ROOT
from check import repository_files
from references import problems

from tests.documentation import links

SCRIPT = "tests/deploy/containers/build"
MODULE = "tests/deploy/emulated/product.py"


@pytest.mark.parametrize(
    ("file", "correct", "stale"),
    [
        (SCRIPT, "tests/deploy/containers/scale", "tests/container/scale"),
        (SCRIPT, "- ./tests/deploy/containers/tls.cfg:/a", "- ./tests/container/tls.cfg:/a"),
        (SCRIPT, "echo ${A:-tests/deploy/kubernetes}", "echo ${A:-tests/kubernetes}"),
        (SCRIPT, 'cd "$(dirname "$0")/../../.."', 'cd "$(dirname "$0")/../.."'),
        (SCRIPT, 'source "$(dirname "$0")/common.sh"', 'source "$(dirname "$0")/gone.sh"'),
        (SCRIPT, 'cd "$(dirname "$0")"\nexec ./alone', 'cd "$(dirname "$0")"\nexec ./gone'),
        (SCRIPT, 'a=$(realpath tests/faults)\n"$a/formats"', 'a=$(realpath tests/faults)\n"$a/gone"'),
        (SCRIPT, '#!/usr/bin/env node\nconst a = require("../../node/outcome")', '#!/usr/bin/env node\nconst a = require("../outcome")'),
        (".github/workflows/test.yml", "python3 -m tests.faults.nemesis", "python3 -m tests.faults"),
        ("README.md", "scripts/test --suite console,twins", "scripts/test --suite console,gone"),
        ("README.md", "`make verify`", "`make twins`"),
        (MODULE, "from tests.harness.testbed import Node", "from tests.harness.testbed import Gone"),
        (MODULE, "from tests.harness import testbed", "from tests.gone import testbed"),
        (MODULE, "from ..release import check_binary", "from .release import check_binary"),
        (MODULE, "import json", "import testbed"),
    ],
)
def test_a_stale_reference_is_found(file: str, correct: str, stale: str) -> None:
    assert list(problems(Path(file), correct)) == []
    assert len(list(problems(Path(file), stale))) == 1


def test_the_pages_of_the_tests_have_no_broken_link() -> None:
    pages = repository_files("tests/*.md")
    assert "tests/suites/RESULTS.md" in pages
    assert [problem for page in pages for problem in links(ROOT / page)] == []
