//! The rules of the budget, on tokio's paused clock.

use std::future::poll_fn;
use std::pin::pin;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::*;

const MIB: usize = 1 << 20;
const REQUEST_BYTES_MAX: usize = 24 * MIB;

fn setup() -> (ByteBudget, Owner, Owner) {
    let [greedy, modest] = ["greedy", "modest"].map(Owner::of_record);
    (ByteBudget::default(), greedy, modest)
}

#[tokio::test(start_paused = true)]
async fn a_full_share_leaves_room_for_small_requests_and_other_owners() {
    let (budget, greedy, modest) = setup();
    let _full = budget.try_hold(&greedy, CAPACITY_BYTES_MIN).unwrap();
    let mut waiting = pin!(budget.hold(&greedy, MIB));
    assert!(waiting.as_mut().now_or_never().is_none());
    let _small = budget.try_hold(&greedy, SMALL_BYTES_MAX).unwrap();
    let _largest = budget.try_hold(&modest, REQUEST_BYTES_MAX).unwrap();
    assert!(budget.is_contended(&greedy) && !budget.is_contended(&modest));
    let refusal = waiting.await.unwrap_err();
    assert_eq!(refusal.code(), ErrorCode::QueueFull);
    assert_eq!(budget.stats().refusals, 1);
}

#[tokio::test(start_paused = true)]
async fn a_request_above_the_capacity_is_served_alone() {
    let (budget, owner, _) = setup();
    let first = budget.try_hold(&owner, MIB).unwrap();
    let mut huge = pin!(budget.hold(&owner, 3 * CAPACITY_BYTES_MIN));
    assert!(huge.as_mut().now_or_never().is_none());
    assert!(
        budget.try_hold(&owner, MIB).is_err(),
        "nothing overtakes it"
    );
    drop(first);
    assert_eq!(huge.await.unwrap().bytes(), 3 * CAPACITY_BYTES_MIN);
    assert_eq!(budget.stats().held_bytes, 0);
}

#[tokio::test(start_paused = true)]
async fn a_burst_waits_and_is_served() {
    let (budget, owner, _) = setup();
    let request = async || {
        let _hold = budget.hold(&owner, REQUEST_BYTES_MAX).await.unwrap();
        assert_eq!(budget.stats().held_bytes, REQUEST_BYTES_MAX);
        sleep(Duration::from_millis(200)).await;
    };
    join_all((0..30).map(|_| request())).await;
    assert_eq!(budget.stats().held_bytes, 0);
}

#[tokio::test(start_paused = true)]
async fn lasting_overload_is_refused_at_once() {
    let (budget, owner, _) = setup();
    // The budget serves 8 of these a second, and 80 arrive.
    let request = async |number: u64| {
        sleep(Duration::from_micros(number * 12_500)).await;
        let started = Instant::now();
        let hold = budget.hold(&owner, 4 * MIB).await;
        let waited = started.elapsed();
        sleep(Duration::from_secs(1)).await;
        (hold.is_ok(), waited)
    };
    let outcomes = join_all((0..80 * 30).map(request)).await;
    let (mut served, refused): (Vec<(bool, Duration)>, Vec<_>) =
        outcomes.into_iter().partition(|(is_ok, _)| *is_ok);
    served.sort();
    assert!(served.len() >= 8 * 30, "{}", served.len());
    assert!(served[served.len() / 2].1 <= Duration::from_secs(5));
    let late = refused.iter().filter(|(_, waited)| !waited.is_zero());
    assert!(late.count() < refused.len() / 20);
}

#[tokio::test(start_paused = true)]
async fn unread_replies_hold_back_only_their_owner() {
    let (budget, greedy, modest) = setup();
    let mut replies: Vec<_> = (0..8).map(|_| budget.charge(&greedy, 8 * MIB)).collect();
    assert!(!budget.is_overdrawn(&greedy));
    replies.push(budget.charge(&greedy, 8 * MIB));
    assert_eq!(budget.stats().held_bytes, 72 * MIB);
    assert!(budget.is_contended(&greedy));
    assert!(budget.admit(&greedy).await.is_err());
    budget.admit(&modest).await.unwrap();
    drop(budget.try_hold(&modest, REQUEST_BYTES_MAX).unwrap());

    let mut admitted = pin!(budget.admit(&greedy));
    assert!(admitted.as_mut().now_or_never().is_none());
    drop(replies);
    admitted.now_or_never().unwrap().unwrap();
    assert_eq!(budget.stats().held_bytes, 0);
}

#[tokio::test(start_paused = true)]
async fn work_that_requests_wait_for_has_a_second_share() {
    let (budget, owner, _) = setup();
    let _full = budget.try_hold(&owner, CAPACITY_BYTES_MIN).unwrap();
    let forwarded = budget.hold_forwarded(&owner, REQUEST_BYTES_MAX);
    drop(forwarded.now_or_never().unwrap().unwrap());
    let _task = budget.try_hold_for_run(&owner, REQUEST_BYTES_MAX).unwrap();
    assert!(budget.try_hold_for_run(&owner, MIB).is_err());
}

#[test]
fn a_hold_lasts_as_long_as_its_clones_and_buffers() {
    let (budget, owner, _) = setup();
    let held_bytes = || budget.stats().held_bytes;
    let hold = Hold::pending();
    let reference = hold.downgrade();
    hold.replace(&budget.try_hold(&owner, 2 * MIB).unwrap());
    hold.shrink_to(MIB);
    assert_eq!((reference.upgrade().bytes(), held_bytes()), (MIB, MIB));
    let rest = hold.attach(Bytes::from_static(b"reply")).slice(3..);
    assert_eq!((&rest[..], held_bytes()), (&b"ly"[..], MIB));
    drop(rest);
    assert_eq!((reference.upgrade().bytes(), held_bytes()), (0, 0));
}

/// Moves `bytes_per_sec` for ten minutes, and returns the second in which the transfer is ended.
async fn end_of_transfer(mut pace: Pace, bytes_per_sec: usize, is_awaited: bool) -> Option<u64> {
    let (budget, owner, _) = setup();
    let _full = budget.try_hold(&owner, CAPACITY_BYTES_MIN).unwrap();
    let mut waiter = pin!(budget.0.large.bytes.acquire(&owner));
    if is_awaited {
        assert!(waiter.as_mut().now_or_never().is_none());
    }
    for second in 0..600 {
        let stalled = poll_fn(|context| pace.poll_stalled(context, &budget, &owner));
        if let Ok(stalled) = timeout(Duration::from_secs(1), stalled).await {
            assert_eq!(stalled.is_contended, is_awaited);
            return Some(second + 1);
        }
        pace.advance(bytes_per_sec);
    }
    None
}

#[tokio::test(start_paused = true)]
async fn slow_clients_are_ended_sooner_if_others_wait() {
    let pace = Pace::default;
    assert_eq!(end_of_transfer(pace(), 0, false).await, Some(60));
    assert!(end_of_transfer(pace(), 1, false).await.is_some());
    assert_eq!(end_of_transfer(pace(), 1000, false).await, None);
    assert_eq!(end_of_transfer(pace(), 1000, true).await, Some(4));
    assert_eq!(end_of_transfer(pace(), 100_000, true).await, None);
    assert_eq!(end_of_transfer(Pace::with_pauses(), 0, false).await, None);
    assert_eq!(end_of_transfer(Pace::with_pauses(), 0, true).await, Some(3));
}
