"""The check of docs/compatibility.md finds planted errors."""

import unittest

from compatibility import problems

PAGE = """
## Tested
| Product | Version | Suite |
|---|---|---|
| nginx | 1.31.1 | `balancers` |
## Not tested
| Product | Reason |
|---|---|
| Auth0 | Needs an account |
"""


class CompatibilityTests(unittest.TestCase):
    def test_accepts_a_correct_page(self):
        self.assertEqual(list(problems(PAGE, ["balancers"], "nginx=1.31.1")), [])

    def test_reports_each_error(self):
        for old, new, expected in (
            ("`balancers`", "`proxies`", "the catalog lacks"),
            ("`balancers`", "yes", "names no suite"),
            ("1.31.1", "1.31.0", "no fixture pins"),
            ("Needs an account", "", "empty cell"),
            ("## Tested", "## Products", "needs tables"),
        ):
            with self.subTest(expected):
                [problem] = problems(PAGE.replace(old, new), ["balancers"], "nginx=1.31.1")
                self.assertIn(expected, problem)
