"""Tool results that differ in every run, and scripts that process them. The same seed gives the same requests."""

import itertools
import random
import tomllib
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

from harness import Json

SYLLABLES = [consonant + vowel for consonant in ("b", "d", "f", "k", "l", "m", "n", "pr", "s", "st", "t", "th") for vowel in "aeiou"]
WORDS = ["".join(random.Random(rank).choices(SYLLABLES, k=1 + rank % 4)) for rank in range(3000)]
# Zipf's law makes the text about as compressible as prose.
WORD_WEIGHTS = list(itertools.accumulate(1 / (rank + 1) for rank in range(len(WORDS))))
TICKETS_PER_RESULT = (3, 50)
SCRIPTS: dict[str, str] = tomllib.loads(Path(__file__).with_name("irregular_scripts.toml").read_text())


def text(generator: random.Random, mean_words: int) -> str:
    return " ".join(generator.choices(WORDS, cum_weights=WORD_WEIGHTS, k=1 + int(generator.expovariate(1 / mean_words))))


def ticket(generator: random.Random) -> Json:
    required = {
        "id": generator.randbytes(6).hex(),
        "title": text(generator, 5),
        "body": text(generator, 25),
        "state": generator.choice(("open", "open", "closed", "blocked")),
        "opened": datetime.fromtimestamp(1_735_689_600 + generator.randrange(30_000_000), UTC).isoformat(),
        "labels": generator.sample(WORDS[:12], generator.randrange(4)),
    }
    optional = {
        "hours": round(generator.lognormvariate(1, 1), 2),
        "author": {"login": generator.choice(WORDS[:80]), "karma": generator.randrange(5000)},
        "link": f"https://{generator.choice(WORDS[:6])}.example/{generator.choice(WORDS)}?page={generator.randrange(90)}",
        "comments": [{"text": text(generator, 8), "votes": generator.randrange(20)} for _ in range(generator.randrange(4))],
    }
    return required | {name: value for name, value in optional.items() if generator.random() < 0.7}


def requests(seed: str) -> Iterator[Json]:
    generator = random.Random(seed)
    for number in itertools.count():
        tickets = [ticket(generator) for _ in range(generator.randint(*TICKETS_PER_RESULT))]
        # An agent rarely repeats a source text, so V8 must not find it in its compilation cache.
        yield {"code": f"// Step {number}\n{generator.choice(list(SCRIPTS.values()))}", "input": tickets}
