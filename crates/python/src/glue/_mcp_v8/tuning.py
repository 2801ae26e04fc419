"""Prepares a template so that its forks compile little code and write few pages."""

import json
import math
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

ROUNDS = 50
# The smallest block of Emscripten's allocator, which fits an `object`.
BLOCK_BYTES = 16
LARGE_GAP_BLOCKS = 2048
FILLERS_MAX = 400_000

_fillers: list[object] = []


@dataclass
class _Order:
    number: int
    customer: str
    price: float

    def total(self, *, tax: float) -> float:
        return self.price * (1 + tax) - self.number / 8


def _orders(count: int) -> Iterator[_Order]:
    for number in range(count):
        yield _Order(number, f"customer {number * number % 89}", math.sqrt(number))


def exercise_interpreter() -> None:
    """Repeats common operations until V8 has optimized their C functions, which each fork would otherwise wait for."""
    for _ in range(ROUNDS):
        orders = list(_orders(1000))
        totals: dict[str, float] = {}
        for index, order in enumerate(orders):
            totals[order.customer] = totals.get(order.customer, 0) + order.total(tax=0.2)
            for factor in range(1, 5):
                order.number = abs((order.number * 40503 + index) // factor - (index << 3) ^ index & 15) % 65521
        pairs = sorted((order.customer, order.number) for order in orders)
        json.loads(json.dumps([{"customer": customer, "numbers": [number]} for customer, number in pairs]))
        text = "\n".join(customer[2:].upper() + "," + str(number) for customer, number in pairs)
        Counter(line.strip().split(",")[0] for line in text.splitlines())
        sum({min(int(digits), 999) for digits in re.findall(r",(\d+)", text)})


def fill_heap_gaps() -> None:
    """Occupies the small free blocks between the template's objects, so that a run allocates from a few adjacent pages."""
    _fillers[:] = [None] * FILLERS_MAX
    previous_address = adjacent_blocks = large_gaps = 0
    for index in range(FILLERS_MAX):
        _fillers[index] = object()
        address = id(_fillers[index])
        adjacent_blocks = adjacent_blocks + 1 if address == previous_address + BLOCK_BYTES else 0
        previous_address = address
        large_gaps += adjacent_blocks == LARGE_GAP_BLOCKS
        # The allocator finishes its current gap, and then takes the others in order of size.
        if large_gaps == 2:
            return
