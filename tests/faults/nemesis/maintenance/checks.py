"""The operator's checks. They read these kinds of operations:

* `run` is one attempt of a keyed run, and `post` a POST that arrived. The name is the session, and the value the run's number.
* `recovered` has the numbers in a session as its result, or an error. It must include the runs acknowledged before its value.
* `keep-alive` is a run in a session that may expire no earlier than its value.
* `window` is a period with weaker guarantees: `crash`, `bucket cut`, or `rollback` (from a backup to its restore).
* `expectation` is a condition that an operation tested. If its value is false, its name is the anomaly's category.
"""

import itertools
import math
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from ..history import History, Operation, of_kind

STATELESS = "(stateless)"
INTERRUPTED = "run_interrupted"
# Refused connections and 503 replies, which a load balancer sends to another node.
RETRYABLE_CODES = ("not_sent", "draining", "not_member", "no_leader", "lagging", "unavailable", "node_unreachable", "session_moved")
# The documented replies of a node that cannot use the bucket.
BUCKET_CODES = ("not_durable", "outcome_unknown")


def is_retryable_refusal(attempt: Operation) -> bool:
    return attempt.code in RETRYABLE_CODES


@dataclass
class Key:
    """Everything that happened under one idempotency key."""

    attempts: History
    posts: History
    windows: History

    def overlaps(self, name: str, operation: Operation) -> History:
        return [window for window in self.windows if window.name == name and window.start < operation.end and operation.start < window.end]

    def overlaps_outage(self, operation: Operation) -> bool:
        return bool(self.overlaps("crash", operation) or self.overlaps("bucket cut", operation))

    def senders(self, post: Operation) -> History:
        """The attempts that may have caused the POST."""
        return [attempt for attempt in self.attempts if attempt.start < post.start and (post.start < attempt.end or is_unknown(attempt))]

    def reason_for_repeat(self, earlier: Operation, later: Operation) -> str | None:
        if any(window.end < later.start for window in self.overlaps("rollback", earlier)):
            return "restored backup"
        if len(self.posts) > len(self.attempts):
            return None
        if {attempt.repeat for attempt in self.senders(later)} == {"allow"}:
            return "allowed by the caller"
        return None

    def may_fail(self, attempt: Operation) -> bool:
        if attempt.code in BUCKET_CODES and self.overlaps("bucket cut", attempt):
            return True
        if is_unknown(attempt):
            return bool(self.overlaps("crash", attempt))
        if attempt.code != INTERRUPTED or attempt.repeat == "allow":
            return False
        # Only the node that executed a stateless run has its result.
        if attempt.name == STATELESS and any(other.outcome == "ok" for other in self.attempts):
            return True
        for other in self.attempts:
            if any(window.end < attempt.start for window in self.overlaps("rollback", other)):
                return True
        was_acknowledged = any(other.outcome == "ok" and other.end < attempt.start for other in self.attempts)
        return not was_acknowledged and any(self.overlaps_outage(other) for other in self.attempts if other.start < attempt.end)


def is_unknown(attempt: Operation) -> bool:
    return attempt.outcome == "unknown"


def keys(history: History) -> list[Key]:
    windows = of_kind(history, "window")
    by_number = defaultdict(list)
    for operation in of_kind(history, "run", "post"):
        by_number[operation.value].append(operation)
    return [Key(of_kind(operations, "run"), of_kind(operations, "post"), windows) for operations in by_number.values()]


def check_effects(key: Key) -> Iterator[str]:
    for earlier, later in itertools.pairwise(key.posts):
        if not key.reason_for_repeat(earlier, later):
            yield f"repeated POST: {earlier} and {later} by {' '.join(map(str, key.attempts))}"


def check_requests(key: Key) -> Iterator[str]:
    for attempt in key.attempts:
        if attempt.outcome == "ok":
            if attempt.result != attempt.value or not key.posts:
                yield f"wrong reply: {attempt} returned {attempt.result} after {len(key.posts)} POSTs"
        elif attempt.end < math.inf and not is_retryable_refusal(attempt) and not key.may_fail(attempt):
            yield f"failed request: {attempt} {attempt.result}"


def check_recovery(history: History) -> Iterator[str]:
    rollbacks = [window for window in of_kind(history, "window") if window.name == "rollback"]
    for read in of_kind(history, "recovered"):
        subject = f"{read.name} from {read.node} at {read.start:.1f} s"
        if not isinstance(read.result, list):
            yield f"lost session: {subject}: {read.result}"
            continue
        attempts = [attempt for attempt in of_kind(history, "run") if attempt.name == read.name]
        required = {
            attempt.value
            for attempt in attempts
            if attempt.outcome == "ok" and attempt.end < read.value
            if not any(window.start < attempt.end < window.end < read.start for window in rollbacks)
        }
        possible = {attempt.value for attempt in attempts if attempt.outcome != "refused"}
        if missing := required - set(read.result):
            yield f"lost run: {subject} lacks {sorted(missing)}"
        if refused := set(read.result) - possible:
            yield f"refused but stored: {subject} has {sorted(refused)}"
        if duplicates := [number for number, count in Counter(read.result).items() if count > 1]:
            yield f"committed twice: {subject} repeats {duplicates}"


def check(history: History) -> Iterator[str]:
    for key in keys(history):
        yield from check_effects(key)
        yield from check_requests(key)
    yield from check_recovery(history)
    for run in of_kind(history, "keep-alive"):
        if run.outcome != "ok" and run.end < run.value:
            yield f"early expiry: {run}"
    yield from (f"{test.name}: at {test.start:.1f} s: {test.result}" for test in of_kind(history, "expectation") if not test.value)


def permitted_repeats(history: History) -> dict[str, int]:
    reasons = (key.reason_for_repeat(*pair) for key in keys(history) for pair in itertools.pairwise(key.posts))
    return dict(Counter(reason for reason in reasons if reason))


def longest_refusal_secs(history: History) -> float:
    """The longest series of refusals that a key received, except during a crash or a bucket cut."""
    longest = 0.0
    for key in keys(history):
        for is_refused, group in itertools.groupby(key.attempts, is_retryable_refusal):
            attempts = list(group)
            if is_refused and not key.overlaps_outage(attempts[0]):
                longest = max(longest, attempts[-1].end - attempts[0].start)
    return longest
