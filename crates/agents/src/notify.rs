//! The queue of the agents' webhook, which gets an event when an agent stops or needs a person.
//!
//! The checkpoint that stops an agent also appends the event to a replicated queue. The leader may have no `[agents]`
//! table, so a cluster setting names the node that delivers.

use std::sync::Arc;

use base::jobs::Jobs;
use cluster::proto::command::Kind;
use cluster::proto::{AcknowledgeNotifications, AgentRecord, SetSetting};
use cluster::state::{NOTIFICATIONS_MAX, Table};
use egress::Egress;
use futures::future::BoxFuture;
use tasks::webhook::{
    self, BATCH_MAX, Event, EventQueue, Position, QueueResult, QueuedEvent, Webhook, WebhookError,
    WebhookFailures,
};

use super::record::{self, Stop, Summary};
use super::{Agents, Error, WaitReason};

/// The setting that names the delivering node and its incarnation.
const SENDER_SETTING: &str = "agents_webhook_sender";

fn event(stored: &AgentRecord) -> Result<Event, Error> {
    let agent = record::render(stored)?;
    let kind = format!("agent.{}", agent.status.as_str());
    Ok(Event {
        id: format!("{}-{}", stored.id, stored.checkpoints),
        body: serde_json::json!({ "type": kind, "agent": agent }).to_string(),
    })
}

impl Agents {
    /// Starts to deliver agents' events, unless `[agents]` has no webhook.
    ///
    /// # Errors
    /// The webhook's URL or secret is unusable.
    pub fn start_webhook(
        &self,
        jobs: &Jobs,
        egress: &Egress,
        failures: &WebhookFailures,
    ) -> Result<(), WebhookError> {
        let config = &self.0.config.agents;
        let Some(url) = &config.webhook else {
            return Ok(());
        };
        let webhook = Webhook::new(egress.clone(), url, config.webhook_secret.as_ref())?;
        let queue = Arc::new(AgentQueue(self.clone()));
        let cluster = self.0.parts.cluster.clone();
        webhook::start_dispatcher(jobs, "agents", webhook, queue, cluster, failures.clone());
        Ok(())
    }

    /// Whether the checkpoint with this summary must append an event to the replicated queue.
    pub(super) fn queues_notification(&self, summary: &Summary) -> bool {
        self.0.config.agents.webhook.is_some()
            && match &summary.stop {
                None => false,
                Some(Stop::Wait(wait)) => wait.reason != WaitReason::Overload,
                Some(_) => true,
            }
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

struct AgentQueue(Agents);

impl EventQueue for AgentQueue {
    fn is_sender(&self) -> BoxFuture<'_, QueueResult<bool>> {
        Box::pin(async move {
            let queued = self
                .0
                .state()
                .counts()
                .remove(&Table::AgentNotifications.number())
                .unwrap_or(0);
            Ok(queued > 0 && self.0.is_webhook_sender().await?)
        })
    }

    fn list(&self, after: Option<Position>) -> BoxFuture<'_, QueueResult<Vec<QueuedEvent>>> {
        Box::pin(async move {
            let state = self.0.state();
            let after = after.map_or(0, |(number, _)| number);
            let rows = state
                .agent_notifications_after(after, BATCH_MAX)
                .await?
                .rows;
            if let Some(newest) = rows.last().filter(|row| row.number >= NOTIFICATIONS_MAX) {
                let oldest = state.agent_notifications(1).await?.rows;
                if oldest
                    .first()
                    .is_some_and(|row| row.number + NOTIFICATIONS_MAX <= newest.number + 1)
                {
                    tracing::warn!(
                        "the queue of the agents' webhook is full; each new event drops the oldest"
                    );
                }
            }
            let events = rows.into_iter().map(|row| QueuedEvent {
                position: (row.number, 0),
                sequence: row.agent.map(|agent| agent.id),
            });
            Ok(events.collect())
        })
    }

    fn load(&self, (number, _): Position) -> BoxFuture<'_, QueueResult<Option<Event>>> {
        Box::pin(async move {
            let page = self
                .0
                .state()
                .agent_notifications_after(number.saturating_sub(1), 1)
                .await?;
            let row = page.rows.into_iter().find(|row| row.number == number);
            // An unreadable record has been logged, and no retry would help.
            Ok(row.and_then(|row| event(&row.agent?).ok()))
        })
    }

    fn acknowledge(&self, (last, _): Position) -> BoxFuture<'_, QueueResult<()>> {
        Box::pin(async move {
            // One command deletes a limited number of rows.
            loop {
                let oldest = self.0.state().agent_notifications(1).await?.rows;
                if oldest.first().is_none_or(|row| row.number > last) {
                    return Ok(());
                }
                let command = Kind::AcknowledgeNotifications(AcknowledgeNotifications { last });
                webhook::commit(&self.0.0.parts.cluster, command).await?;
            }
        })
    }
}
