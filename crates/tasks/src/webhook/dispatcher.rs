//! Delivers a queue's events at least once and in order. Each webhook has its own queue and dispatcher, so an
//! unavailable receiver does not delay the other.

use std::time::Duration;

use base::erased;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use common::caller::Caller;
use common::util::backoff::Backoff;
use futures::future::BoxFuture;
use stored_data::proposal::Proposal;
use tokio_util::task::AbortOnDropHandle;

use super::{Event, Webhook};

const POLL_PERIOD: Duration = Duration::from_millis(250);
/// The delay after a failure doubles between these bounds.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(500);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);
/// Maximum number of events between two acknowledgements. A crash repeats at most this many.
pub const BATCH_MAX: usize = 32;

/// A queue's errors are only logged, and the operation is retried.
pub type QueueResult<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The undelivered events of one webhook.
pub trait EventQueue: Send {
    /// Returns the oldest events without removing them, or none while another node delivers them.
    fn peek(&mut self) -> BoxFuture<'_, QueueResult<Vec<Event>>>;

    /// Removes the events of the last [`Self::peek`], up to and including the one at `position`.
    fn acknowledge(&mut self, position: usize) -> BoxFuture<'_, QueueResult<()>>;
}

/// The loop that delivers one webhook's events. Dropping it stops the loop.
pub struct Dispatcher {
    _task: AbortOnDropHandle<()>,
}

impl Dispatcher {
    /// Spawns the loop. `name` identifies the webhook in the log.
    pub fn start(name: &'static str, webhook: Webhook, queue: Box<dyn EventQueue>) -> Self {
        Self {
            _task: AbortOnDropHandle::new(erased::spawn(run(name, webhook, queue))),
        }
    }
}

async fn run(name: &'static str, webhook: Webhook, mut queue: Box<dyn EventQueue>) {
    let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
    loop {
        match deliver_batch(name, &webhook, &mut *queue).await {
            Ok(count) => {
                backoff.reset();
                if count < BATCH_MAX {
                    tokio::time::sleep(POLL_PERIOD).await;
                }
                continue;
            }
            Err(error) => {
                tracing::warn!(webhook = name, %error, "cannot deliver a webhook's events; will retry")
            }
        }
        backoff.sleep().await;
    }
}

/// Returns the number of events that have left the queue. Fails if the first event must be retried.
async fn deliver_batch(
    name: &'static str,
    webhook: &Webhook,
    queue: &mut dyn EventQueue,
) -> QueueResult<usize> {
    let events = queue.peek().await?;
    let mut count: usize = 0;
    for event in &events {
        match webhook.send(event).await {
            Ok(()) => {}
            Err(error) if !error.is_transient() => {
                tracing::warn!(webhook = name, event_id = event.id, %error, "skipping a webhook's event");
            }
            Err(error) if count == 0 => return Err(error.into()),
            Err(_) => break,
        }
        count += 1;
    }
    if let Some(position) = count.checked_sub(1) {
        queue.acknowledge(position).await?;
    }
    Ok(count)
}

/// Commits a change of a queue, and waits until this node can read it.
pub async fn commit(cluster: &Cluster, command: Kind) -> QueueResult<()> {
    let deadline = Caller::anonymous_admin().deadline();
    let committed = Proposal::internal(cluster, command, deadline)
        .send()
        .await?;
    cluster
        .state()
        .wait_applied(committed.index, deadline)
        .await;
    Ok(())
}
