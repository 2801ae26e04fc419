//! The queue of the approvals' webhook, which is the index of open approvals.
//!
//! Only the leader announces. A cluster setting holds the id up to which it has announced all approvals, so the next
//! leader continues from there.

use std::sync::Arc;

use base::jobs::Jobs;
use cluster::proto::SetSetting;
use cluster::proto::command::Kind;
use common::util::clock::rfc3339;
use common::util::json_text;
use egress::Egress;
use futures::future::BoxFuture;
use serde_json::{Value, json};

use super::{Approval, ApprovalId, ApprovalKind, Approvals};
use crate::webhook::{
    self, BATCH_MAX, Event, EventQueue, Position, QueueResult, QueuedEvent, Webhook, WebhookError,
    WebhookFailures,
};

const LAST_ANNOUNCED_SETTING: &str = "approvals_announced";
/// Maximum size of the arguments in an event. Longer ones are omitted.
const ARGUMENTS_BYTES_MAX: usize = 64 << 10;

impl Approvals {
    /// Starts to announce new approvals, unless `[tools]` has no webhook.
    ///
    /// # Errors
    /// The webhook's URL or secret is unusable.
    pub fn start_webhook(
        &self,
        jobs: &Jobs,
        egress: &Egress,
        failures: &WebhookFailures,
    ) -> Result<(), WebhookError> {
        let config = &self.config.tools;
        let Some(url) = &config.webhook else {
            return Ok(());
        };
        let webhook = Webhook::new(egress.clone(), url.as_str(), config.webhook_secret.as_ref())?;
        let queue = Arc::new(ApprovalQueue(self.clone()));
        let cluster = self.tasks.inner.cluster.clone();
        webhook::start_dispatcher(jobs, "approvals", webhook, queue, cluster, failures.clone());
        Ok(())
    }
}

struct ApprovalQueue(Approvals);

impl EventQueue for ApprovalQueue {
    fn is_sender(&self) -> BoxFuture<'_, QueueResult<bool>> {
        Box::pin(async move { Ok(self.0.tasks.inner.cluster.leads()) })
    }

    fn list(&self, after: Option<Position>) -> BoxFuture<'_, QueueResult<Vec<QueuedEvent>>> {
        Box::pin(async move {
            let state = self.0.tasks.inner.cluster.state();
            let setting = state.setting(LAST_ANNOUNCED_SETTING).await?;
            let announced = setting.and_then(|setting| setting.value.parse::<ApprovalId>().ok());
            let after = after.max(announced.map(|id| (id.index, id.call)));
            let page = state.open_approvals(after, BATCH_MAX).await?;
            let events = page.rows.iter().map(|approval| QueuedEvent {
                position: (approval.index, approval.call),
                sequence: None,
            });
            Ok(events.collect())
        })
    }

    fn load(&self, (index, call): Position) -> BoxFuture<'_, QueueResult<Option<Event>>> {
        Box::pin(async move {
            let previous = match call.checked_sub(1) {
                Some(call) => Some(ApprovalId { index, call }),
                None => index.checked_sub(1).map(|index| ApprovalId {
                    index,
                    call: u32::MAX,
                }),
            };
            let page = self
                .0
                .read_page(previous, 1, ARGUMENTS_BYTES_MAX, |_| true)
                .await?;
            let id = ApprovalId { index, call };
            let approval = page.approvals.first().filter(|approval| approval.id == id);
            Ok(approval.map(|approval| Event {
                id: id.to_string(),
                body: event(approval).to_string(),
            }))
        })
    }

    fn acknowledge(&self, (index, call): Position) -> BoxFuture<'_, QueueResult<()>> {
        let command = Kind::SetSetting(SetSetting {
            name: LAST_ANNOUNCED_SETTING.to_owned(),
            value: ApprovalId { index, call }.to_string(),
        });
        Box::pin(webhook::commit(&self.0.tasks.inner.cluster, command))
    }
}

fn event(approval: &Approval) -> Value {
    let Approval { id, task, tool, .. } = approval;
    let arguments = approval.arguments.as_deref();
    // Chat services display the field `text`.
    let text = match approval.kind {
        ApprovalKind::Call => format!("Task {task} needs approval {id} to call {tool}"),
        ApprovalKind::Outcome => format!(
            "Task {task} lost the response to an approved call of {tool}; approval {id} decides what happens next"
        ),
    };
    json!({
        "type": "approval.requested",
        "text": text,
        "approval_id": id.to_string(),
        "task_id": task.as_str(),
        "kind": approval.kind,
        "tool": tool,
        "arguments": arguments.and_then(|it| json_text::parse::<Value>(it).ok()),
        "requested_at": rfc3339(approval.requested_ms),
        "requested_by": approval.author,
        "belongs_to": approval.owner.to_string(),
    })
}
