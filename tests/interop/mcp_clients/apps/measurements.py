"""Collects the figures of docs/clients.md, and prints them as a table after the tests."""

import atexit
from collections import defaultdict

from .applications import APPS

_measurements = defaultdict(dict)


def record(row, app, value):
    _measurements[row][app.title] = value


@atexit.register
def _print_measurements():
    titles = [app.title for app in APPS]
    rows = [[row, *(str(values.get(title, "")) for title in titles)] for row, values in _measurements.items()]
    if rows:
        for cells in ["", *titles], ["---"] * (len(titles) + 1), *rows:
            print(f"| {' | '.join(cells)} |")
