//! Delivers a queue's events at least once. Each event is retried by itself, and waits only for the earlier ones of its
//! sequence. Each webhook has its own queue and dispatcher.
//!
//! A queue removes events only from its front. A cluster setting lists the events that have overtaken a failing one, so
//! that the next sender does not repeat them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base::erased;
use base::jobs::Jobs;
use cluster::node::Cluster;
use cluster::proto::SetSetting;
use cluster::proto::command::Kind;
use common::caller::Caller;
use common::util::backoff::Backoff;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use stored_data::proposal::Proposal;
use tokio_util::task::AbortOnDropHandle;

use super::backlog::{Backlog, Span};
use super::{Event, Webhook};

const POLL_PERIOD: Duration = Duration::from_millis(250);
/// The delay after a failure of the queue doubles up to this bound.
const QUEUE_RETRY_DELAY_MAX: Duration = Duration::from_secs(10);
/// Maximum number of events that one call of [`EventQueue::list`] returns.
pub const BATCH_MAX: usize = 100;
/// Maximum number of undelivered events that a dispatcher tracks. Later ones stay in the queue.
const PENDING_MAX: usize = 20_000;
/// This number of spans always fits in a setting. The next sender repeats the events of any further ones.
const STORED_SPANS_MAX: usize = 56;

/// A queue's errors are only logged, and the operation is retried.
pub type QueueResult<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// An event's place in its queue. A new event has a greater position than all before it.
pub type Position = (u64, u32);

/// An entry of a queue.
pub struct QueuedEvent {
    /// Its place.
    pub position: Position,
    /// Events with the same sequence are delivered in order.
    pub sequence: Option<String>,
}

/// The undelivered events of one webhook.
pub trait EventQueue: Send + Sync {
    /// Whether it is this node's turn to deliver.
    fn is_sender(&self) -> BoxFuture<'_, QueueResult<bool>>;

    /// Lists the next events, in order.
    fn list(&self, after: Option<Position>) -> BoxFuture<'_, QueueResult<Vec<QueuedEvent>>>;

    /// Reads an event, unless it has been withdrawn or erased.
    fn load(&self, position: Position) -> BoxFuture<'_, QueueResult<Option<Event>>>;

    /// Removes the events up to and including `last`.
    fn acknowledge(&self, last: Position) -> BoxFuture<'_, QueueResult<()>>;
}

/// The webhooks whose events this node is retrying. Clones share their state.
#[derive(Clone, Default)]
pub struct WebhookFailures(Arc<Mutex<BTreeMap<&'static str, String>>>);

impl WebhookFailures {
    /// One description for each such webhook.
    pub fn descriptions(&self) -> Vec<String> {
        self.lock().values().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<&'static str, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Starts the loop that delivers one webhook's events. `name` identifies the webhook in the log, in `failures` and in the
/// cluster's settings.
pub fn start_dispatcher(
    jobs: &Jobs,
    name: &'static str,
    webhook: Webhook,
    queue: Arc<dyn EventQueue>,
    cluster: Cluster,
    failures: WebhookFailures,
) {
    let sender = Sender {
        name,
        webhook: Arc::new(webhook),
        queue,
        cluster,
        failures,
    };
    jobs.spawn("webhook", sender.run());
}

struct Sender {
    name: &'static str,
    webhook: Arc<Webhook>,
    queue: Arc<dyn EventQueue>,
    cluster: Cluster,
    failures: WebhookFailures,
}

/// What a node knows while it is the sender.
struct Turn {
    backlog: Backlog,
    attempts: FuturesUnordered<BoxFuture<'static, (Position, QueueResult<()>)>>,
    /// The value of the setting.
    stored: Vec<Span>,
    last_failure: String,
}

impl Sender {
    async fn run(self) {
        let mut turn = None;
        let mut backoff = Backoff::new(POLL_PERIOD, QUEUE_RETRY_DELAY_MAX);
        loop {
            if let Err(error) = self.advance(&mut turn).await {
                tracing::warn!(webhook = self.name, %error, "cannot use a webhook's queue; will retry");
                backoff.sleep().await;
            } else {
                backoff.reset();
            }
            match turn.as_mut().filter(|turn| !turn.attempts.is_empty()) {
                Some(turn) => self.await_attempts(turn).await,
                None => tokio::time::sleep(POLL_PERIOD).await,
            }
            self.report(turn.as_ref());
        }
    }

    /// Reads new events, stores the progress, and starts the attempts that are due.
    async fn advance(&self, current: &mut Option<Turn>) -> QueueResult<()> {
        if !self.queue.is_sender().await? {
            *current = None;
            return Ok(());
        }
        let turn = match current {
            Some(turn) => turn,
            None => current.insert(self.begin_turn().await?),
        };
        while turn.backlog.pending_count() < PENDING_MAX {
            let events = self.queue.list(turn.backlog.scanned()).await?;
            if events.is_empty() {
                break;
            }
            for event in events {
                turn.backlog.add(event);
            }
        }
        self.store_progress(turn).await?;
        for position in turn.backlog.start_attempts(Instant::now()) {
            // A task of its own keeps an attempt going while this one commits.
            let attempt = erased::spawn(attempt(
                Arc::clone(&self.webhook),
                Arc::clone(&self.queue),
                position,
            ));
            let attempt = AbortOnDropHandle::new(attempt);
            turn.attempts.push(Box::pin(async move {
                let outcome: QueueResult<()> =
                    attempt.await.unwrap_or_else(|error| Err(error.into()));
                (position, outcome)
            }));
        }
        Ok(())
    }

    fn setting_name(&self) -> String {
        format!("{}_webhook_delivered", self.name)
    }

    async fn begin_turn(&self) -> QueueResult<Turn> {
        let setting = self.cluster.state().setting(&self.setting_name()).await?;
        let stored: Vec<Span> = setting
            .and_then(|setting| serde_json::from_str(&setting.value).ok())
            .unwrap_or_default();
        Ok(Turn {
            backlog: Backlog::new(stored.clone()),
            attempts: FuturesUnordered::new(),
            stored,
            last_failure: String::new(),
        })
    }

    async fn store_progress(&self, turn: &mut Turn) -> QueueResult<()> {
        let (last, mut spans) = turn.backlog.progress();
        if let Some(last) = last {
            self.queue.acknowledge(last).await?;
            turn.backlog.acknowledged(last);
        }
        spans.truncate(STORED_SPANS_MAX);
        if spans != turn.stored {
            // An empty value deletes the setting.
            let value = if spans.is_empty() {
                String::new()
            } else {
                serde_json::to_string(&spans)?
            };
            let name = self.setting_name();
            commit(&self.cluster, Kind::SetSetting(SetSetting { name, value })).await?;
            turn.stored = spans;
        }
        Ok(())
    }

    /// Waits until an attempt ends or the next poll is due, and records all attempts that have ended.
    async fn await_attempts(&self, turn: &mut Turn) {
        let mut ended = tokio::time::timeout(POLL_PERIOD, turn.attempts.next())
            .await
            .ok()
            .flatten();
        while let Some((position, outcome)) = ended {
            match outcome {
                Ok(()) => turn.backlog.finish(position),
                Err(error) => {
                    let failure = error.to_string();
                    if !turn.backlog.retry(position, Instant::now()) {
                        tracing::error!(webhook = self.name, %error, "dropping a webhook's event, which has failed for a day");
                    } else if failure != turn.last_failure {
                        tracing::warn!(webhook = self.name, %error, "cannot deliver a webhook's event; will retry");
                    }
                    turn.last_failure = failure;
                }
            }
            ended = turn.attempts.next().now_or_never().flatten();
        }
        if turn.backlog.failing_count() == 0 {
            turn.last_failure.clear();
        }
    }

    fn report(&self, turn: Option<&Turn>) {
        let name = self.name;
        if let Some(turn) = turn.filter(|turn| !turn.last_failure.is_empty()) {
            let (count, cause) = (turn.backlog.failing_count(), &turn.last_failure);
            let description = format!("{count} of the events for the {name}' webhook ({cause})");
            self.failures.lock().insert(name, description);
        } else {
            self.failures.lock().remove(name);
        }
    }
}

async fn attempt(
    webhook: Arc<Webhook>,
    queue: Arc<dyn EventQueue>,
    position: Position,
) -> QueueResult<()> {
    let loaded = queue.load(position).await?;
    if let Some(event) = loaded {
        webhook.send(&event).await?;
    }
    Ok(())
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
