//! Tests of admission against simulated servers, on tokio's paused clock.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::*;

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const CPUS: usize = 2;

/// A server with two CPUs, which its requests use in slices of 10 ms.
struct Server {
    backlog: Backlog,
    slots: Semaphore,
    cpus: Semaphore,
    locks: Vec<(tokio::sync::Mutex<()>, Mutex<u64>)>,
}

#[derive(Clone, Copy)]
struct Traffic {
    count: u32,
    period: Duration,
    cpu_time: Duration,
    /// The number of locks over which the requests are spread, or zero.
    locks: u32,
}

struct Outcome {
    /// The times of the served requests, in ascending order.
    served: Vec<Duration>,
    refused: usize,
}

impl Server {
    fn new(slots: usize) -> Arc<Self> {
        Arc::new(Self {
            backlog: Backlog::new(Queue::Runs, slots.min(2 * CPUS) as u64, slots as u64),
            slots: Semaphore::new(slots),
            cpus: Semaphore::new(CPUS),
            locks: (0..20).map(|_| Default::default()).collect(),
        })
    }

    async fn serve(self: Arc<Self>, cpu_time: Duration, lock: Option<u32>) -> Option<Duration> {
        let start = Instant::now();
        let lock = lock.map(|index| &self.locks[index as usize]);
        let turns = lock.map_or(0, |(_, turns)| *turns.lock().unwrap());
        let mut entry = self.backlog.admit("a", 1, turns).ok()?;
        let mut held = None;
        if let Some((mutex, turns)) = lock {
            *turns.lock().unwrap() += 1;
            held = Some(mutex.lock().await);
        }
        entry.enter(Stage::Queued);
        let slot = match entry.check_overdue() {
            Ok(()) => self.slots.acquire().await.ok(),
            Err(_) => None,
        };
        let is_served = slot.is_some() && entry.check_overdue().is_ok();
        if is_served {
            entry.enter(Stage::Served);
            for _ in 0..cpu_time.as_millis() / 10 {
                let _cpu = self.cpus.acquire().await;
                sleep(10 * MS).await;
            }
        }
        if let Some((_, turns)) = lock {
            *turns.lock().unwrap() -= 1;
        }
        drop(held);
        is_served.then(|| start.elapsed())
    }

    async fn offer(self: &Arc<Self>, traffic: Traffic) -> Outcome {
        let mut requests = JoinSet::new();
        for index in 0..traffic.count {
            let lock = index.checked_rem(traffic.locks);
            requests.spawn(Arc::clone(self).serve(traffic.cpu_time, lock));
            sleep(traffic.period).await;
        }
        let mut served: Vec<_> = requests.join_all().await.into_iter().flatten().collect();
        served.sort();
        let refused = traffic.count as usize - served.len();
        Outcome { served, refused }
    }
}

fn traffic(count: u32, period: Duration, cpu_time: Duration) -> Traffic {
    Traffic {
        count,
        period,
        cpu_time,
        locks: 0,
    }
}

#[tokio::test(start_paused = true)]
async fn lasting_overload_is_refused_and_the_capacity_is_served() {
    // The capacity is 20 requests a second, and each load lasts for a minute.
    for (slots, locks, period_ms) in [(4, 0, 5), (64, 0, 5), (4, 20, 5), (64, 20, 5), (4, 0, 35)] {
        let server = Server::new(slots);
        let flood = traffic(60_000 / period_ms, period_ms * MS, 100 * MS);
        let Outcome { served, .. } = server.offer(Traffic { locks, ..flood }).await;
        let (median, longest) = (served[served.len() / 2], served[served.len() - 1]);
        let case = format!("{slots} slots, {locks} locks: {median:?}, {longest:?}");
        assert!(served.len() >= 1150, "{case}");
        assert!(median < 4 * SECOND && longest < 12 * SECOND, "{case}");
        assert_eq!(server.backlog.load("a"), Load::Normal);
    }
}

#[tokio::test(start_paused = true)]
async fn burst_that_clears_in_seconds_is_served() {
    for slots in [2, 4, 64] {
        for period in [MS, 10 * MS, 20 * MS] {
            let server = Server::new(slots);
            // Earlier long requests must not make the burst look slow.
            server.offer(traffic(8, MS, 5 * SECOND)).await;
            let burst = server.offer(traffic(120, period, 100 * MS)).await;
            assert_eq!(burst.refused, 0, "{slots} slots, every {period:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn few_long_requests_are_served() {
    let outcome = Server::new(4).offer(traffic(24, SECOND, 10 * SECOND)).await;
    assert_eq!(outcome.refused, 0);
}

#[tokio::test(start_paused = true)]
async fn stall_of_a_few_seconds_refuses_nothing() {
    let server = Server::new(2);
    let long = server.offer(traffic(2, MS, 6 * SECOND));
    let short = async {
        sleep(5 * MS).await;
        server.offer(traffic(200, 40 * MS, 10 * MS)).await
    };
    assert_eq!(tokio::join!(long, short).1.refused, 0);
}

#[tokio::test(start_paused = true)]
async fn requests_behind_their_own_lock_are_served_beside_long_ones() {
    let server = Server::new(64);
    let long = server.offer(traffic(8, MS, 10 * SECOND));
    let queued = server.offer(Traffic {
        locks: 1,
        ..traffic(64, 200 * MS, SECOND)
    });
    assert_eq!(tokio::join!(long, queued).1.refused, 0);
}

#[tokio::test(start_paused = true)]
async fn overload_concerns_one_owner_and_ends_with_its_queue() {
    let backlog = Backlog::new(Queue::Writes, 1, 1);
    let mut entries: Vec<_> = (0..40).map(|_| backlog.admit("a", 1, 0).unwrap()).collect();
    sleep(3 * SECOND).await;
    assert_eq!(backlog.load("a"), Load::Slow);
    assert_eq!(backlog.check("a"), Ok(()));
    sleep(6 * SECOND).await;
    let refusal = backlog.admit("a", 1, 0).unwrap_err();
    assert_eq!((refusal.wait_ms, refusal.retry_after_ms()), (9000, 6500));
    assert_eq!(backlog.check("a"), Err(refusal));
    assert!(is_overloaded() && refusals(Queue::Writes) >= 2);
    assert!(backlog.admit("b", 1, 0).is_ok());
    entries.truncate(2);
    assert!(backlog.admit("a", 1, 0).is_ok());
    sleep(2 * SECOND).await;
    assert_eq!(backlog.load("a"), Load::Normal);
}

#[tokio::test(start_paused = true)]
async fn requests_that_are_away_delay_nobody() {
    let backlog = Backlog::new(Queue::Runs, 1, 1);
    let mut entries = Vec::new();
    for _ in 0..200 {
        let mut entry = backlog.admit("a", 1, 0).unwrap();
        entry.enter(Stage::Served);
        entry.enter(Stage::Away);
        entries.push(entry);
        sleep(SECOND).await;
    }
}
