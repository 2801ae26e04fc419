//! Tests of admission control.

use supervisor::SchedulingClass;

use super::*;

const AWAY: ReleasedRunLimits = ReleasedRunLimits {
    runs_max: 2,
    bytes_max: 100,
};

fn admin() -> Owner {
    Owner::default()
}

fn take_slot(admission: &Arc<Admission>, owner: &Owner) -> RunSlot {
    match admission.admit(owner, false) {
        Ok(Admitted::Now(slot)) => slot,
        _ => panic!("expected a free run slot"),
    }
}

fn queued(admission: &Arc<Admission>, owner: &Owner) -> SlotWaiter {
    match admission.admit(owner, false) {
        Ok(Admitted::Queued(waiting)) => waiting,
        _ => panic!("expected the run to be queued"),
    }
}

/// A run that waits for a reply lets others run, and gets the next slot when the reply arrives.
#[tokio::test]
async fn resuming_run_precedes_new_runs() {
    let admission = Admission::new(1, 10, AWAY);
    let away = take_slot(&admission, &admin()).release(10);
    let away = away.ok().expect("the slot can be released");
    let other = take_slot(&admission, &admin());
    let slot = queued(&admission, &admin());
    let (mut queued, mut back) = (
        Box::pin(slot.acquire()),
        Box::pin(away.reacquire().acquire()),
    );
    assert!(futures::poll!(&mut queued).is_pending());
    assert!(futures::poll!(&mut back).is_pending());
    drop(other);
    let back = back.await;
    drop(away);
    assert!(futures::poll!(&mut queued).is_pending());
    drop(back);
    drop(queued.await);
    assert_eq!((admission.running(), admission.released_runs()), (0, 0));
}

#[test]
fn released_runs_are_bounded_by_count_and_memory() {
    let admission = Admission::new(9, 0, AWAY);
    let rest = |bytes| take_slot(&admission, &admin()).release(bytes);
    let large = rest(101).err().expect("over the memory limit");
    let both = [(); 2].map(|()| rest(50).ok().expect("within both limits"));
    let third = rest(0).err().expect("two runs are already waiting");
    assert_eq!((admission.running(), admission.released_runs()), (2, 2));
    drop((large, third, both));
    let again = rest(100).ok().expect("no other run is waiting");
    drop(again.resume_without_slot());
    assert_eq!((admission.running(), admission.released_runs()), (0, 0));
}

#[tokio::test]
async fn fills_slots_then_queue_then_rejects() {
    let admission = Admission::new(2, 1, AWAY);
    let first = take_slot(&admission, &admin());
    let second = take_slot(&admission, &admin());
    let slot = queued(&admission, &admin());
    assert_eq!((admission.running(), admission.queued()), (2, 1));
    let Err(Error::QueueFull {
        retry_after_ms,
        queue_max: 1,
    }) = admission.admit(&admin(), false)
    else {
        panic!("expected `QueueFull`");
    };
    let task = admission.admit(&admin(), true);
    let task = task.expect("a task is queued even if the queue is full");
    assert_eq!(admission.queued(), 2);
    drop(task);
    assert!((100..=60_000).contains(&retry_after_ms));

    drop(first);
    let third = slot.acquire().await;
    assert_eq!((admission.running(), admission.queued()), (2, 0));
    drop((second, third));
    assert_eq!((admission.running(), admission.queued()), (0, 0));
}

#[tokio::test]
async fn abandoned_waiter_frees_its_slot() {
    let admission = Admission::new(1, 1, AWAY);
    let running = take_slot(&admission, &admin());
    for _ in 0..10 {
        let waits = admission
            .admit(&admin(), false)
            .expect("the queue has space");
        assert!(admission.admit(&admin(), false).is_err());
        drop(waits);
    }
    assert_eq!(admission.queued(), 0);
    // The same holds for a waiter that has already been granted a slot.
    let waits = queued(&admission, &admin());
    drop(running);
    assert_eq!(admission.running(), 1);
    drop(waits);
    assert_eq!(admission.running(), 0);
}

/// One owner fills every slot and the whole queue.
#[tokio::test]
async fn busy_owner_does_not_slow_others() {
    let admission = Admission::new(4, 100, AWAY);
    let (greedy, modest) = (Owner::of_record("greedy"), Owner::of_record("modest"));
    let mut running: Vec<RunSlot> = (0..4).map(|_| take_slot(&admission, &greedy)).collect();
    let mut waits = Vec::new();
    while let Ok(Admitted::Queued(slot)) = admission.admit(&greedy, false) {
        waits.push(slot);
    }
    let mut own = Box::pin(queued(&admission, &modest).acquire());
    assert!(futures::poll!(&mut own).is_pending());
    // The first freed slot goes to the modest owner and stays reserved for them.
    drop(running.pop());
    let mut own = own.await;
    for _ in 0..3 {
        assert_eq!(own.share(), SchedulingClass::Soon);
        drop(own);
        own = take_slot(&admission, &modest);
    }
    drop(own);
    let mut next = Box::pin(waits.remove(0).acquire());
    assert!(futures::poll!(&mut next).is_pending());
    drop(running);
    drop(next.await);
}

#[test]
fn lone_owner_is_not_deprioritized() {
    let admission = Admission::new(1000, 0, AWAY);
    let mut slots: Vec<RunSlot> = (0..1000).map(|_| take_slot(&admission, &admin())).collect();
    assert!(
        slots
            .iter_mut()
            .all(|slot| slot.share() == SchedulingClass::Even)
    );
}
