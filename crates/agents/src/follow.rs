//! Follows an agent: its events and its calls' output from any node, and the model's streaming text on the node that runs it.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base::erased::boxed;
use common::caller::Caller;
use common::util::backoff::Backoff;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use tokio::sync::{broadcast, watch};
use tokio::time::{Instant, sleep_until};

use super::running_call::RunningCall;
use super::{AgentDelta, AgentStatus, AgentUpdate, AgentWait, Agents, Error, record};

/// Maximum number of deltas buffered for a follower. A slower follower misses some.
const DELTAS_MAX: usize = 1024;
/// Maximum number of events that a follower reads at once.
const BATCH_MAX: usize = 64;
/// Maximum output in one update. A follower skips what a call prints beyond that between two polls.
const OUTPUT_BYTES_MAX: u64 = 64 << 10;
/// The delay between two polls for output. It doubles while a call prints nothing.
const POLL_DELAY_MIN: Duration = Duration::from_millis(200);
const POLL_DELAY_MAX: Duration = Duration::from_secs(1);

/// A delta, with the number of the event that it follows.
type PositionedDelta = (u64, AgentDelta);

/// The delta channels of the agents that have followers on this node.
#[derive(Default)]
pub(super) struct DeltaChannels(Mutex<HashMap<String, broadcast::Sender<PositionedDelta>>>);

impl DeltaChannels {
    fn lock(&self) -> MutexGuard<'_, HashMap<String, broadcast::Sender<PositionedDelta>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn publish(&self, id: &str, after: u64, delta: impl FnOnce() -> AgentDelta) {
        if let Some(channel) = self.lock().get(id) {
            let _ = channel.send((after, delta()));
        }
    }

    fn subscribe(&self, id: &str) -> broadcast::Receiver<PositionedDelta> {
        let mut channels = self.lock();
        let channel = channels.entry(id.to_owned());
        (channel.or_insert_with(|| broadcast::Sender::new(DELTAS_MAX))).subscribe()
    }
}

/// A follower's position in the output of a call.
struct OutputCursor {
    call: RunningCall,
    offset: u64,
    backoff: Backoff,
    due: Instant,
}

struct Follower {
    caller: Caller,
    output: Option<OutputCursor>,
    agents: Agents,
    id: String,
    /// The number of the last event sent.
    cursor: u64,
    /// The last status sent, with the number of its checkpoint unless the agent was running.
    status: Option<(AgentStatus, Option<AgentWait>, Option<u64>)>,
    changed: watch::Receiver<()>,
    deltas: broadcast::Receiver<PositionedDelta>,
    /// Deltas that follow events which have not been sent yet.
    early: VecDeque<PositionedDelta>,
    ready: VecDeque<AgentUpdate>,
}

impl Drop for Follower {
    fn drop(&mut self) {
        let mut channels = self.agents.0.deltas.lock();
        if (channels.get(&self.id)).is_some_and(|channel| channel.receiver_count() == 1) {
            channels.remove(&self.id);
        }
    }
}

impl Follower {
    async fn next(&mut self) -> Option<AgentUpdate> {
        while self.ready.is_empty() {
            let is_current = self.read().await.ok()?;
            if !is_current || !self.ready.is_empty() {
                continue;
            }
            let due = self.output.as_ref().map(|output| output.due);
            tokio::select! {
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => self.poll_output().await,
                changed = self.changed.changed() => changed.ok()?,
                delta = self.deltas.recv() => self.early.extend(delta.ok()),
            }
        }
        self.ready.pop_front()
    }

    async fn poll_output(&mut self) {
        let Some(cursor) = &mut self.output else {
            return;
        };
        let output = self
            .agents
            .latest_output(&self.caller, &cursor.call, cursor.offset, OUTPUT_BYTES_MAX)
            .await;
        if let Some(output) = output {
            cursor.offset = output.offset + output.text.len() as u64;
            cursor.backoff.reset();
            self.ready.push_back(AgentUpdate::Output(output));
        }
        cursor.due = Instant::now() + cursor.backoff.next_delay();
    }

    /// Queues what has happened since the last call. Returns false if more events remain.
    async fn read(&mut self) -> Result<bool, Error> {
        self.changed.mark_unchanged();
        let record = self.agents.local_record(&self.id).await?;
        let entries = self.agents.entries(&record, self.cursor, BATCH_MAX).await?;
        // Taken after the events, so that no delta is sent after its own turn.
        while !self.deltas.is_empty() {
            self.early.extend(self.deltas.try_recv().ok());
        }
        for entry in entries {
            self.release_deltas();
            self.cursor += 1;
            (self.ready).extend(entry.render(self.cursor).map(AgentUpdate::Event));
        }
        if self.cursor < record.events {
            return Ok(false);
        }
        let agent = record::render(&record)?;
        let call = RunningCall::of(&record).filter(|_| agent.status == AgentStatus::Running);
        if call.as_ref() != self.output.as_ref().map(|output| &output.call) {
            self.output = call.map(|call| OutputCursor {
                call,
                offset: 0,
                backoff: Backoff::new(POLL_DELAY_MIN, POLL_DELAY_MAX).after(1),
                due: Instant::now() + POLL_DELAY_MIN,
            });
        }
        // An agent may run and stop again between two reads.
        let stopped_at = (agent.status != AgentStatus::Running).then_some(record.checkpoints);
        let status = Some((agent.status, agent.waiting.clone(), stopped_at));
        if self.status != status {
            self.status = status;
            self.ready.push_back(AgentUpdate::Status(Box::new(agent)));
        }
        self.release_deltas();
        Ok(true)
    }

    fn release_deltas(&mut self) {
        let cursor = self.cursor;
        let due = self.early.iter().take_while(|(after, _)| *after <= cursor);
        let due = self.early.drain(..due.count());
        (self.ready).extend(due.map(|(_, delta)| AgentUpdate::Delta(delta)));
    }
}

impl Agents {
    /// Streams the events after number `after`, then live updates. The stream ends when the agent is deleted, when it
    /// cannot be read, or when the node stops.
    ///
    /// # Errors
    /// Fails if the agent does not exist for this caller, or if the cluster cannot be read.
    #[boxed]
    pub async fn follow(
        &self,
        caller: &Caller,
        id: &str,
        after: u64,
    ) -> Result<BoxStream<'static, AgentUpdate>, Error> {
        let record = self.visible_record(caller, id).await?;
        let follower = Follower {
            caller: caller.clone(),
            output: None,
            agents: self.clone(),
            id: record.id,
            cursor: after.min(record.events),
            status: None,
            changed: self.state().watch_agent(id),
            deltas: self.0.deltas.subscribe(id),
            early: VecDeque::new(),
            ready: VecDeque::new(),
        };
        let updates = futures::stream::unfold(follower, |mut follower| async move {
            Some((follower.next().await?, follower))
        });
        let node_stops = self.0.parts.streams.clone().cancelled_owned();
        Ok(updates.take_until(node_stops).boxed())
    }
}
