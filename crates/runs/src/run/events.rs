//! The live event stream of one execution.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::{Stream, stream};

use super::Event;
use super::output::{Cursor, Entries};
use super::record::ExecutionRecord;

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
            match follower.record.next_entries(&mut follower.cursor).await {
                Some(Entries::Some(entries)) => follower.batch.extend(
                    entries
                        .into_iter()
                        .map(|(seq, level, text)| Event::Line { seq, level, text }),
                ),
                Some(Entries::Gap {
                    last,
                    entries,
                    bytes,
                }) => {
                    follower.batch.push_back(Event::Gap {
                        seq: last,
                        dropped: entries,
                        dropped_bytes: bytes,
                    });
                }
                Some(Entries::None) | None => {
                    follower.over = true;
                    let end = Event::End(Box::new(follower.record.view()));
                    follower.batch.push_back(end);
                }
            }
        }
    }))
}
