//! The live event stream of one execution.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::{Stream, stream};

use super::record::ExecutionRecord;
use super::transcript::output::Cursor;
use super::types::Event;

struct Follower {
    record: Arc<ExecutionRecord>,
    cursor: Cursor,
    batch: VecDeque<Event>,
    over: bool,
}

/// Streams the events after the cursor as they occur, followed by the end event.
///
/// A follower reads the retained output at its own pace, so nothing is buffered for it. If it is too slow, it gets an
/// [`Event::Gap`] for the entries that the ring buffer dropped.
pub(super) fn follow(
    record: Arc<ExecutionRecord>,
    cursor: Cursor,
) -> impl Stream<Item = Event> + Send + Unpin + 'static {
    let follower = Follower {
        record,
        cursor,
        batch: VecDeque::new(),
        over: false,
    };
    Box::pin(stream::unfold(follower, |mut follower| async move {
        loop {
            if let Some(event) = follower.batch.pop_front() {
                return Some((event, follower));
            }
            if follower.over {
                return None;
            }
            match follower.record.next_events(&mut follower.cursor).await {
                Some(events) => follower.batch.extend(events),
                None => {
                    follower.over = true;
                    let end = Event::End(Box::new(follower.record.view()));
                    follower.batch.push_back(end);
                }
            }
        }
    }))
}
