//! Decides which events to attempt, and tracks which have left the queue. It does no I/O.

use std::collections::{BTreeMap, HashSet};
use std::time::{Duration, Instant};

use common::util::backoff::Backoff;

use super::dispatcher::{Position, QueuedEvent};

/// The delay after an event's failure doubles between these bounds.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(500);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);
/// How long an event is retried.
const RETRY_PERIOD: Duration = Duration::from_secs(24 * 60 * 60);
const ATTEMPTS_MAX: usize = 16;
/// Retries take at most this many of the concurrent attempts, so that those that hang cannot delay new events.
const RETRIES_MAX: usize = 8;
/// Minimum time between two rounds of retries, which limits the load on a failing receiver.
const ROUND_PERIOD: Duration = Duration::from_millis(200);

/// The first and the last position of consecutive events.
pub(super) type Span = (Position, Position);

#[derive(Default)]
pub(super) struct Backlog {
    pending: BTreeMap<Position, Pending>,
    /// The events that are finished, but not acknowledged in the queue. The key is the start of a span.
    finished: BTreeMap<Position, Position>,
    /// The last position that has been added.
    scanned: Option<Position>,
    last_round: Option<Instant>,
}

struct Pending {
    sequence: Option<String>,
    is_in_flight: bool,
    retry: Option<Retry>,
}

struct Retry {
    first_failure: Instant,
    due: Instant,
    backoff: Backoff,
}

impl Backlog {
    /// Starts with the spans that an earlier sender has finished.
    pub fn new(finished: Vec<Span>) -> Self {
        Self {
            finished: finished.into_iter().collect(),
            ..Self::default()
        }
    }

    pub fn scanned(&self) -> Option<Position> {
        self.scanned
    }

    pub fn pending_count(&self) -> usize {
        self.pending.len()
    }

    pub fn failing_count(&self) -> usize {
        self.pending
            .values()
            .filter(|event| event.retry.is_some())
            .count()
    }

    /// Adds the next event of the queue.
    pub fn add(&mut self, event: QueuedEvent) {
        self.scanned = Some(event.position);
        let span = self.finished.range(..=event.position).next_back();
        if span.is_none_or(|(_, last)| *last < event.position) {
            let pending = Pending {
                sequence: event.sequence,
                is_in_flight: false,
                retry: None,
            };
            self.pending.insert(event.position, pending);
        }
    }

    /// Returns the events to attempt, and marks them as in flight.
    pub fn start_attempts(&mut self, now: Instant) -> Vec<Position> {
        let (mut free, mut free_for_retries) = (ATTEMPTS_MAX, RETRIES_MAX);
        let mut sequences = HashSet::new();
        let (mut starting, mut retries) = (Vec::new(), Vec::new());
        for (position, event) in &self.pending {
            let is_next = event
                .sequence
                .as_ref()
                .is_none_or(|sequence| sequences.insert(sequence));
            if event.is_in_flight {
                free -= 1;
                free_for_retries -= usize::from(event.retry.is_some());
            } else if let Some(retry) = &event.retry {
                retries.extend((retry.due <= now).then_some((retry.due, *position)));
            } else if is_next {
                starting.push(*position);
            }
        }
        starting.truncate(free);
        if !retries.is_empty()
            && self
                .last_round
                .is_none_or(|last| now >= last + ROUND_PERIOD)
        {
            self.last_round = Some(now);
            retries.sort_unstable();
            retries.truncate(free_for_retries.min(free - starting.len()));
            starting.extend(retries.into_iter().map(|(_, position)| position));
        }
        for position in &starting {
            self.pending
                .entry(*position)
                .and_modify(|event| event.is_in_flight = true);
        }
        starting
    }

    /// Schedules another attempt. Returns false if the event has failed for too long, and is dropped instead.
    pub fn retry(&mut self, position: Position, now: Instant) -> bool {
        let Some(event) = self.pending.get_mut(&position) else {
            return false;
        };
        event.is_in_flight = false;
        let retry = event.retry.get_or_insert(Retry {
            first_failure: now,
            due: now,
            backoff: Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX),
        });
        retry.due = now + retry.backoff.next_delay();
        let is_retried = now < retry.first_failure + RETRY_PERIOD;
        if !is_retried {
            self.finish(position);
        }
        is_retried
    }

    /// Records that an event needs no further attempt.
    pub fn finish(&mut self, position: Position) {
        self.pending.remove(&position);
        self.finished.insert(position, position);
    }

    /// Returns the position up to which the queue can be acknowledged, and the finished spans after it.
    pub fn progress(&mut self) -> (Option<Position>, Vec<Span>) {
        let is_scanned = |position: Position| Some(position) <= self.scanned;
        let mut spans: Vec<Span> = Vec::new();
        for (&first, &last) in &self.finished {
            match spans.last_mut() {
                Some((start, end))
                    if is_scanned(first) && self.pending.range(*start..first).next().is_none() =>
                {
                    *end = last
                }
                _ => spans.push((first, last)),
            }
        }
        self.finished = spans.iter().copied().collect();
        let leads =
            |(first, _): &Span| is_scanned(*first) && self.pending.range(..*first).next().is_none();
        let has_leading_span = spans.first().is_some_and(leads);
        (has_leading_span.then(|| spans.remove(0).1), spans)
    }

    /// Forgets the events that the queue has removed.
    pub fn acknowledged(&mut self, last: Position) {
        self.finished.retain(|first, _| *first > last);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One event for each letter, which is its sequence.
    fn backlog(sequences: &str, finished: Vec<Span>) -> Backlog {
        let mut backlog = Backlog::new(finished);
        for (number, sequence) in (1..).zip(sequences.chars()) {
            backlog.add(QueuedEvent {
                position: (number, 0),
                sequence: Some(sequence.to_string()),
            });
        }
        backlog
    }

    #[test]
    fn a_failing_event_delays_only_its_sequence_and_is_dropped_after_a_day() {
        let now = Instant::now();
        let mut events = backlog("abacc", Vec::new());
        assert_eq!(events.start_attempts(now), [(1, 0), (2, 0), (4, 0)]);
        assert!(events.retry((1, 0), now));
        events.finish((2, 0));
        events.finish((4, 0));
        assert_eq!(events.start_attempts(now), [(5, 0)]);
        events.finish((5, 0));
        let (last, spans) = events.progress();
        assert_eq!(last, None);
        assert_eq!(spans, [((2, 0), (2, 0)), ((4, 0), (5, 0))]);
        assert_eq!(backlog("abacc", spans).start_attempts(now), [(1, 0)]);

        for (elapsed, is_retried) in [
            (RETRY_PERIOD - 2 * RETRY_DELAY_MAX, true),
            (RETRY_PERIOD, false),
        ] {
            assert_eq!(events.start_attempts(now + elapsed), [(1, 0)]);
            assert_eq!(events.retry((1, 0), now + elapsed), is_retried);
        }
        assert_eq!(events.progress().0, Some((2, 0)));
        events.acknowledged((2, 0));
        assert_eq!(events.start_attempts(now + RETRY_PERIOD), [(3, 0)]);
        events.finish((3, 0));
        assert_eq!(events.progress(), (Some((5, 0)), Vec::new()));
    }

    #[test]
    fn retries_that_hang_leave_room_for_new_events() {
        let now = Instant::now();
        let mut events = backlog("abcdefghijklmnop", Vec::new());
        for position in events.start_attempts(now) {
            events.retry(position, now);
        }
        assert_eq!(
            events.start_attempts(now + RETRY_DELAY_MAX).len(),
            RETRIES_MAX
        );
        events.add(QueuedEvent {
            position: (17, 0),
            sequence: None,
        });
        assert_eq!(events.start_attempts(now + 2 * RETRY_DELAY_MAX), [(17, 0)]);
    }

    #[test]
    fn nothing_is_acknowledged_beyond_the_events_that_were_listed() {
        let spans = vec![((3, 0), (4, 0)), ((7, 0), (7, 0))];
        assert_eq!(backlog("", spans.clone()).progress(), (None, spans));
    }
}
