"""Concurrent tasks that block suspend their C stacks in any order, and must find them intact."""

import random

from .fixtures import IS_SOAK, SEED, PythonTest

PROGRAM = """
import asyncio, gc, time, urllib.request
# The collector reads the frames of suspended tasks.
gc.set_threshold(50)
def nested(depth, action):
    # `max` and `map` keep their state on the C stack.
    return max(map(lambda n: nested(depth - 1, action) + n, [depth])) if depth else action()
async def job(number, steps):
    actions = {
        "sleep": lambda: time.sleep(amount) or 0,
        "fetch": lambda: urllib.request.urlopen(input["url"]).read().index(b"{"),
        "tool": lambda: tools.shop.get_sum(first=number, second=1) - number - 1,
        "run": lambda: asyncio.run(asyncio.sleep(amount, 0)),
        "signal": lambda: signal(f"go{number}") - number,
    }
    totals = []
    for kind, depth, amount in steps:
        await asyncio.sleep(amount)
        totals.append(nested(depth, actions[kind]) + nested(depth, actions["sleep"]))
    return totals
await asyncio.gather(*(job(*numbered) for numbered in enumerate(input["jobs"])))
"""


class Interleavings(PythonTest):
    def check(self, seed, *, is_durable):
        rng = random.Random(seed)

        def step(kind):
            return kind, rng.choice([0, 0, 1, 5, 30]), rng.choice([0, 0.01, 0.03, 0.1])

        jobs = [[step(rng.choice(["sleep", "fetch", "tool", "run"])) for _ in range(3)] for _ in range(10)]
        waiting = rng.sample(range(len(jobs)), 4 if is_durable else 0)
        for number in waiting:
            jobs[number].insert(rng.randrange(3), step("signal"))
        request = {"jobs": jobs, "url": self.web.url}
        if is_durable:
            task = self.alice.task(PROGRAM, input=request)
            task.waiting("parked")
            for number in waiting:
                task.signal(f"go{number}", number)
            result = task.result()
        else:
            result = self.alice.result(PROGRAM, input=request)
        self.assertEqual(result, [[depth * (depth + 1) for _, depth, _ in steps] for steps in jobs])

    def test_random_interleavings(self):
        for seed in range(SEED, SEED + (100 if IS_SOAK else 12)):
            with self.subTest(seed=seed):
                self.check(seed, is_durable=seed % 4 == 0)
