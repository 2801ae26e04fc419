//! Calls the operator's webhook when an agent stops or needs a person.

use std::io;
use std::sync::Arc;

use egress::Egress;
use tokio::sync::Semaphore;

use super::{AgentStatus, Agents, WaitReason, record};
use crate::webhook::Webhook;

/// Maximum number of deliveries in progress. Further notifications are dropped.
const DELIVERIES_MAX: usize = 256;

/// The webhook of the `[agents]` table.
pub(super) struct Notifier {
    webhook: Webhook,
    deliveries: Arc<Semaphore>,
}

impl Notifier {
    pub fn new(egress: &Egress, url: &str) -> io::Result<Self> {
        let unusable = |error| io::Error::other(format!("`webhook` in [agents]: {error}"));
        Ok(Self {
            webhook: Webhook::under_rules(egress.clone(), url).map_err(unusable)?,
            deliveries: Arc::new(Semaphore::new(DELIVERIES_MAX)),
        })
    }
}

impl Agents {
    /// Announces an agent if it has stopped at this checkpoint and does not continue by itself.
    pub(super) async fn announce(&self, id: &str, checkpoint: u64) {
        let Some(notifier) = &self.0.notifier else {
            return;
        };
        let stored = self.local_record(id).await.ok();
        let stored = stored.filter(|it| it.checkpoints == checkpoint);
        let Some(agent) = stored.and_then(|it| record::render(&it).ok()) else {
            return;
        };
        let reason = agent.waiting.as_ref().map(|it| it.reason);
        if agent.status == AgentStatus::Running || reason == Some(WaitReason::Overload) {
            return;
        }
        let (webhook, event_id) = (notifier.webhook.clone(), format!("{id}-{checkpoint}"));
        let Ok(permit) = Arc::clone(&notifier.deliveries).try_acquire_owned() else {
            return tracing::warn!(event_id, "the agent webhook is too slow; skipping a call");
        };
        let kind = format!("agent.{}", agent.status.as_str());
        let body = serde_json::json!({ "type": kind, "agent": agent });
        let node_stops = self.0.parts.streams.clone();
        tokio::spawn(node_stops.run_until_cancelled_owned(async move {
            if let Err(error) = Box::pin(webhook.send_with_retries(&event_id, &body)).await {
                tracing::warn!(event_id, %error, "cannot call the agent webhook");
            }
            drop(permit);
        }));
    }
}
