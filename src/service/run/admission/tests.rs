use super::*;
use crate::workers::Share;

const AWAY: AwayBounds = AwayBounds {
    runs_max: 2,
    bytes_max: 100,
};

fn admin() -> Owner {
    Owner::default()
}

fn place(admission: &Arc<Admission>, owner: &Owner) -> Place {
    match admission.admit(owner, false) {
        Ok(Admitted::Now(place)) => place,
        _ => panic!("a place is free"),
    }
}

fn queued(admission: &Arc<Admission>, owner: &Owner) -> Waiting {
    match admission.admit(owner, false) {
        Ok(Admitted::Queued(waiting)) => waiting,
        _ => panic!("the queue has room, and no place is free"),
    }
}

/// A run that waits for an answer lets others run, and has the next place when the answer is there.
#[tokio::test]
async fn who_comes_back_goes_before_who_has_not_begun() {
    let admission = Admission::new(1, 10, AWAY);
    let away = place(&admission, &admin()).rest(10);
    let away = away.ok().expect("it may rest");
    let other = place(&admission, &admin());
    let slot = queued(&admission, &admin());
    let (mut queued, mut back) = (Box::pin(slot.place()), Box::pin(away.comes_back().place()));
    assert!(futures::poll!(&mut queued).is_pending());
    assert!(futures::poll!(&mut back).is_pending());
    drop(other);
    let back = back.await;
    drop(away);
    assert!(futures::poll!(&mut queued).is_pending());
    drop(back);
    drop(queued.await);
    assert_eq!((admission.running(), admission.away()), (0, 0));
}

#[test]
fn a_bounded_number_waits_outside_with_a_bounded_memory() {
    let admission = Admission::new(9, 0, AWAY);
    let rest = |bytes| place(&admission, &admin()).rest(bytes);
    let large = rest(101).err().expect("it has too much memory");
    let both = [(); 2].map(|()| rest(50).ok().expect("they may rest"));
    let third = rest(0).err().expect("two rest already");
    assert_eq!((admission.running(), admission.away()), (2, 2));
    drop((large, third, both));
    let again = rest(100).ok().expect("it is alone");
    drop(again.go_on());
    assert_eq!((admission.running(), admission.away()), (0, 0));
}

#[tokio::test]
async fn places_then_the_queue_then_refusal() {
    let admission = Admission::new(2, 1, AWAY);
    let first = place(&admission, &admin());
    let second = place(&admission, &admin());
    let slot = queued(&admission, &admin());
    assert_eq!((admission.running(), admission.queued()), (2, 1));
    let Err(Error::QueueFull {
        retry_after_ms,
        queue_max: 1,
    }) = admission.admit(&admin(), false)
    else {
        panic!("the queue is full");
    };
    let task = admission.admit(&admin(), true);
    let task = task.expect("a task waits for its turn");
    assert_eq!(admission.queued(), 2);
    drop(task);
    assert!((100..=60_000).contains(&retry_after_ms));

    drop(first);
    let third = slot.place().await;
    assert_eq!((admission.running(), admission.queued()), (2, 0));
    drop((second, third));
    assert_eq!((admission.running(), admission.queued()), (0, 0));
}

#[tokio::test]
async fn a_slot_that_is_given_up_is_free_again() {
    let admission = Admission::new(1, 1, AWAY);
    let running = place(&admission, &admin());
    for _ in 0..10 {
        let waits = admission.admit(&admin(), false).expect("a slot");
        assert!(admission.admit(&admin(), false).is_err());
        drop(waits);
    }
    assert_eq!(admission.queued(), 0);
    // Also when it has its place already.
    let waits = queued(&admission, &admin());
    drop(running);
    assert_eq!(admission.running(), 1);
    drop(waits);
    assert_eq!(admission.running(), 0);
}

/// One keeps the queue full, and fills it again with each place that comes free.
#[tokio::test]
async fn one_who_sends_50_times_as_much_does_not_slow_the_others() {
    let admission = Admission::new(4, 100, AWAY);
    let (greedy, modest) = (Owner::of_record("greedy"), Owner::of_record("modest"));
    let mut running: Vec<Place> = (0..4).map(|_| place(&admission, &greedy)).collect();
    let mut waits = Vec::new();
    while let Ok(Admitted::Queued(slot)) = admission.admit(&greedy, false) {
        waits.push(slot);
    }
    let mut own = Box::pin(queued(&admission, &modest).place());
    assert!(futures::poll!(&mut own).is_pending());
    // The first that ends makes room for it, and that stays its own.
    drop(running.pop());
    let mut own = own.await;
    for _ in 0..3 {
        assert_eq!(own.share(), Share::Soon);
        drop(own);
        own = place(&admission, &modest);
    }
    drop(own);
    // Once the other is no longer at hand.
    running.push(waits.remove(0).place().await);
}

#[test]
fn who_runs_alone_gives_way_to_nobody() {
    let admission = Admission::new(1000, 0, AWAY);
    let mut places: Vec<Place> = (0..1000).map(|_| place(&admission, &admin())).collect();
    assert!(places.iter_mut().all(|place| place.share() == Share::Even));
}
