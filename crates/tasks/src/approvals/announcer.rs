//! The queue of the approvals' webhook, which is the index of open approvals.
//!
//! Only the leader announces. A cluster setting holds the id of the last approval that it has announced, so the next
//! leader continues from there.

use cluster::proto::SetSetting;
use cluster::proto::command::Kind;
use common::util::clock::rfc3339;
use common::util::json_text;
use egress::Egress;
use futures::future::BoxFuture;
use serde_json::{Value, json};

use super::{Approval, ApprovalId, ApprovalKind, Approvals};
use crate::webhook::{
    self, BATCH_MAX, Dispatcher, Event, EventQueue, QueueResult, Webhook, WebhookError,
};

const LAST_ANNOUNCED_SETTING: &str = "approvals_announced";
/// Maximum size of the arguments in an event. Longer ones are omitted.
const ARGUMENTS_BYTES_MAX: usize = 64 << 10;

impl Approvals {
    /// Starts to announce new approvals, unless `[tools]` has no webhook.
    ///
    /// # Errors
    /// The webhook's URL or secret is unusable.
    pub fn start_webhook(&self, egress: &Egress) -> Result<Option<Dispatcher>, WebhookError> {
        let config = &self.config.tools;
        let Some(url) = &config.webhook else {
            return Ok(None);
        };
        let webhook = Webhook::new(egress.clone(), url.as_str(), config.webhook_secret.as_ref())?;
        let queue = ApprovalQueue {
            approvals: self.clone(),
            peeked: Vec::new(),
        };
        Ok(Some(Dispatcher::start(
            "approvals",
            webhook,
            Box::new(queue),
        )))
    }
}

struct ApprovalQueue {
    approvals: Approvals,
    peeked: Vec<ApprovalId>,
}

impl EventQueue for ApprovalQueue {
    fn peek(&mut self) -> BoxFuture<'_, QueueResult<Vec<Event>>> {
        Box::pin(async move {
            let cluster = &self.approvals.tasks.inner.cluster;
            if !cluster.leads() {
                return Ok(Vec::new());
            }
            let setting = cluster.state().setting(LAST_ANNOUNCED_SETTING).await?;
            let after = setting.and_then(|setting| setting.value.parse().ok());
            let page = self
                .approvals
                .read_page(after, BATCH_MAX, ARGUMENTS_BYTES_MAX, |_| true)
                .await?;
            self.peeked = page.approvals.iter().map(|approval| approval.id).collect();
            let events = page.approvals.iter().map(|approval| Event {
                id: approval.id.to_string(),
                body: event(approval).to_string(),
            });
            Ok(events.collect())
        })
    }

    fn acknowledge(&mut self, position: usize) -> BoxFuture<'_, QueueResult<()>> {
        let command = Kind::SetSetting(SetSetting {
            name: LAST_ANNOUNCED_SETTING.to_owned(),
            value: self.peeked[position].to_string(),
        });
        Box::pin(webhook::commit(
            &self.approvals.tasks.inner.cluster,
            command,
        ))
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
