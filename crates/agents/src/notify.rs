//! The queue of the agents' webhook, which gets an event when an agent stops or needs a person.
//!
//! The checkpoint that stops an agent also appends the event to a replicated queue. The leader may have no `[agents]`
//! table, so a cluster setting names the node that delivers. While a member is too old for that queue, each node
//! queues its own events in memory.

use std::collections::{HashSet, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use cluster::proto::command::Kind;
use cluster::proto::{
    AcknowledgeNotifications, AdvanceAgent, AgentNotification, AgentRecord, SetSetting,
};
use cluster::state::{Feature, NOTIFICATIONS_MAX, StoreError, Table};
use egress::Egress;
use futures::future::BoxFuture;
use tasks::webhook::{
    self, BATCH_MAX, Dispatcher, Event, EventQueue, QueueResult, Webhook, WebhookError,
};

use super::record::{self, Stop, Summary};
use super::{Agents, Error, WaitReason};

/// The setting that names the delivering node and its incarnation.
const SENDER_SETTING: &str = "agents_webhook_sender";

/// The events that could not be replicated because of an older member.
#[derive(Default)]
pub(super) struct LocalEvents(Mutex<VecDeque<Event>>);

impl LocalEvents {
    fn lock(&self) -> MutexGuard<'_, VecDeque<Event>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn event(stored: &AgentRecord) -> Result<Event, Error> {
    let agent = record::render(stored)?;
    let kind = format!("agent.{}", agent.status.as_str());
    Ok(Event {
        id: format!("{}-{}", stored.id, stored.checkpoints),
        body: serde_json::json!({ "type": kind, "agent": agent }).to_string(),
    })
}

fn agent_id(event: &Event) -> &str {
    event.id.rsplit_once('-').map_or("", |(id, _)| id)
}

impl Agents {
    /// Starts to deliver agents' events, unless `[agents]` has no webhook.
    ///
    /// # Errors
    /// The webhook's URL or secret is unusable.
    pub fn start_webhook(&self, egress: &Egress) -> Result<Option<Dispatcher>, WebhookError> {
        let config = &self.0.config.agents;
        let Some(url) = &config.webhook else {
            return Ok(None);
        };
        let webhook = Webhook::new(egress.clone(), url, config.webhook_secret.as_ref())?;
        let queue = AgentQueue {
            agents: self.clone(),
            peeked: Vec::new(),
            peeked_local: Vec::new(),
        };
        Ok(Some(Dispatcher::start("agents", webhook, Box::new(queue))))
    }

    /// Whether the checkpoint with this summary must append an event to the replicated queue.
    pub(super) fn queues_notification(&self, summary: &Summary) -> bool {
        self.needs_event(summary)
            && self
                .state()
                .all_members_support(Feature::AgentNotifications)
    }

    fn needs_event(&self, summary: &Summary) -> bool {
        self.0.config.agents.webhook.is_some()
            && match &summary.stop {
                None => false,
                Some(Stop::Wait(wait)) => wait.reason != WaitReason::Overload,
                Some(_) => true,
            }
    }

    /// Queues a checkpoint's event on this node, if the checkpoint was applied and could not replicate the event.
    pub(super) async fn announce(&self, checkpoint: &AdvanceAgent) {
        let summary: Summary =
            record::decode(&checkpoint.id, "summary", &checkpoint.summary).unwrap_or_default();
        if checkpoint.notifies || !self.needs_event(&summary) {
            return;
        }
        let Ok(mut stored) = self.local_record(&checkpoint.id).await else {
            return;
        };
        if stored.checkpoints != checkpoint.checkpoint || stored.summary != checkpoint.summary {
            return;
        }
        // A message may have started the agent again.
        stored.state = checkpoint.state;
        let mut events = self.0.local_events.lock();
        if events.len() as u64 >= NOTIFICATIONS_MAX {
            return tracing::warn!(
                agent_id = stored.id,
                "the queue of the agents' webhook is full; dropping an event"
            );
        }
        events.extend(event(&stored).ok());
    }

    /// Drops the undelivered events that this node holds for agents that no longer exist.
    pub async fn erase_local_events(&self) -> Result<(), StoreError> {
        let events = &self.0.local_events;
        let ids: HashSet<_> = events
            .lock()
            .iter()
            .map(agent_id)
            .map(str::to_owned)
            .collect();
        for id in ids {
            if self.state().agent(&id).await?.is_none() {
                events.lock().retain(|event| agent_id(event) != id);
            }
        }
        Ok(())
    }

    /// Whether this node delivers the replicated events. Takes over from a sender whose incarnation has ended.
    async fn is_webhook_sender(&self) -> QueueResult<bool> {
        let cluster = &self.0.parts.cluster;
        let Some(node) = cluster.node().filter(|_| cluster.holds_lease()) else {
            return Ok(false);
        };
        let sender_name = |node: u64, incarnation: u64| format!("{node}-{incarnation}");
        let own = sender_name(node, cluster.incarnation());
        let sender = self
            .state()
            .setting(SENDER_SETTING)
            .await?
            .unwrap_or_default()
            .value;
        if sender == own {
            return Ok(true);
        }
        let nodes = self.state().known_nodes();
        let is_alive = nodes
            .iter()
            .any(|node| node.alive && sender_name(node.id, node.incarnation) == sender);
        if !is_alive {
            // If several nodes do this at once, the last one wins, and the others see that at their next poll.
            let name = SENDER_SETTING.to_owned();
            webhook::commit(cluster, Kind::SetSetting(SetSetting { name, value: own })).await?;
        }
        Ok(false)
    }
}

/// The front of the replicated queue.
#[derive(Debug)]
enum Batch {
    /// The events with their numbers. An unreadable record is logged, and removed together with the next event.
    Events(Vec<(u64, Event)>),
    /// No record up to this number is readable, so no delivery would remove them.
    Unreadable { last: u64 },
}

impl Batch {
    fn of(notifications: Vec<AgentNotification>) -> Self {
        let last = notifications.last().map(|notification| notification.number);
        let readable = notifications.into_iter().filter_map(|notification| {
            let event = event(&notification.agent.unwrap_or_default()).ok()?;
            Some((notification.number, event))
        });
        let events: Vec<_> = readable.collect();
        match last {
            Some(last) if events.is_empty() => Self::Unreadable { last },
            _ => Self::Events(events),
        }
    }
}

struct AgentQueue {
    agents: Agents,
    /// The numbers of the events of the last peek. Empty if those were local.
    peeked: Vec<u64>,
    /// The ids of the local events of the last peek. An erasure may remove them from the queue meanwhile.
    peeked_local: Vec<String>,
}

impl EventQueue for AgentQueue {
    fn peek(&mut self) -> BoxFuture<'_, QueueResult<Vec<Event>>> {
        self.peeked.clear();
        let mut events: Vec<Event> = self
            .agents
            .0
            .local_events
            .lock()
            .iter()
            .take(BATCH_MAX)
            .cloned()
            .collect();
        self.peeked_local = events.iter().map(|event| event.id.clone()).collect();
        Box::pin(async move {
            let state = self.agents.state();
            let queued = state
                .counts()
                .remove(&Table::AgentNotifications.number())
                .unwrap_or(0);
            if !events.is_empty() || queued == 0 || !self.agents.is_webhook_sender().await? {
                return Ok(events);
            }
            if queued >= NOTIFICATIONS_MAX {
                tracing::warn!(
                    queued,
                    "the queue of the agents' webhook is full; each new event drops the oldest"
                );
            }
            let notifications = state.agent_notifications(BATCH_MAX).await?.rows;
            match Batch::of(notifications) {
                Batch::Events(readable) => (self.peeked, events) = readable.into_iter().unzip(),
                Batch::Unreadable { last } => {
                    let command = Kind::AcknowledgeNotifications(AcknowledgeNotifications { last });
                    webhook::commit(&self.agents.0.parts.cluster, command).await?;
                }
            }
            Ok(events)
        })
    }

    fn acknowledge(&mut self, position: usize) -> BoxFuture<'_, QueueResult<()>> {
        let Some(&last) = self.peeked.get(position) else {
            let delivered = &self.peeked_local[..=position];
            let mut events = self.agents.0.local_events.lock();
            events.retain(|event| !delivered.contains(&event.id));
            return Box::pin(std::future::ready(Ok(())));
        };
        let command = Kind::AcknowledgeNotifications(AcknowledgeNotifications { last });
        Box::pin(webhook::commit(&self.agents.0.parts.cluster, command))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_of_unreadable_records_leaves_the_queue() {
        let unreadable = |number| AgentNotification {
            number,
            agent: Some(AgentRecord {
                settings: "{".into(),
                summary: "{".into(),
                ..AgentRecord::default()
            }),
        };
        let batch = Batch::of((1..=BATCH_MAX as u64).map(unreadable).collect());
        assert!(matches!(batch, Batch::Unreadable { last: 32 }), "{batch:?}");
        assert!(matches!(Batch::of(Vec::new()), Batch::Events(_)));
    }
}
