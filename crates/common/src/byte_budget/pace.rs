//! Decides when a client sends or reads too slowly to keep its bytes.

use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep};

use super::ByteBudget;
use crate::caller::Owner;

/// Waiting is counted in ticks and not by the clock, so that a busy node does not blame its clients.
const TICK: Duration = Duration::from_millis(250);
/// Applies while nobody waits for the client's bytes.
const LENIENT: Rule = Rule {
    bytes_per_sec_min: 64,
    lag_max: Duration::from_secs(60),
};
/// Applies while the client's bytes keep a request waiting.
const STRICT: Rule = Rule {
    bytes_per_sec_min: 64 << 10,
    lag_max: Duration::from_secs(3),
};

/// A client may fall behind a minimum rate by a limited time. Being fast earns no credit for later.
struct Rule {
    bytes_per_sec_min: u64,
    lag_max: Duration,
}

impl Rule {
    fn catch_up(&self, lag: &mut Duration, bytes: usize) {
        let micros = bytes as u64 * 1_000_000 / self.bytes_per_sec_min;
        *lag = lag.saturating_sub(Duration::from_micros(micros));
    }
}

/// The progress of one transfer. It has no timer until it first waits for its client.
#[derive(Debug, Default)]
pub struct Pace {
    tick: Option<Pin<Box<Sleep>>>,
    lenient_lag: Duration,
    strict_lag: Duration,
    may_pause: bool,
}

/// A client was too slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the client has fallen {lag_secs} s behind the lowest rate that the node allows")]
pub struct Stalled {
    /// How far the client has fallen behind.
    pub lag_secs: u64,
    /// Whether it kept other requests waiting.
    pub is_contended: bool,
}

impl Pace {
    /// The pace of a transfer that may pause for as long as nobody waits for its bytes.
    pub fn with_pauses() -> Self {
        Self {
            may_pause: true,
            ..Self::default()
        }
    }

    /// Records that the client has sent or read `bytes`.
    pub fn advance(&mut self, bytes: usize) {
        if self.tick.is_some() {
            LENIENT.catch_up(&mut self.lenient_lag, bytes);
            STRICT.catch_up(&mut self.strict_lag, bytes);
        }
    }

    /// Call this whenever the transfer waits for its client. It is ready once the transfer must end.
    pub fn poll_stalled(
        &mut self,
        context: &mut Context<'_>,
        budget: &ByteBudget,
        owner: &Owner,
    ) -> Poll<Stalled> {
        let tick = self.tick.get_or_insert_with(|| Box::pin(sleep(TICK)));
        loop {
            ready!(tick.as_mut().poll(context));
            tick.as_mut().reset(Instant::now() + TICK);
            self.lenient_lag += TICK;
            self.strict_lag = (self.strict_lag + TICK).min(STRICT.lag_max);
            let is_contended = self.strict_lag >= STRICT.lag_max && budget.is_contended(owner);
            if !is_contended && (self.may_pause || self.lenient_lag < LENIENT.lag_max) {
                continue;
            }
            budget.0.stalls.fetch_add(1, Ordering::Relaxed);
            return Poll::Ready(Stalled {
                lag_secs: self.strict_lag.max(self.lenient_lag).as_secs(),
                is_contended,
            });
        }
    }
}
