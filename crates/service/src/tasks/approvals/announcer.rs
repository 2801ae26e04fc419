//! Announces new approvals to the operator's webhook, at least once and in order.
//!
//! Only the leader announces. A cluster setting holds the id of the last approval that it has announced, so the next
//! leader continues from there.

use std::time::Duration;

use cluster::node::Writer;
use cluster::proto::SetSetting;
use cluster::proto::command::Kind;
use common::caller::Caller;
use common::util::clock::rfc3339;
use common::util::json_text;
use egress::Egress;
use serde_json::{Value, json};
use tokio_util::task::AbortOnDropHandle;

use super::{Approval, ApprovalKind, Approvals};
use crate::tasks::Error;
use crate::webhook::Webhook;

const LAST_ANNOUNCED_SETTING: &str = "approvals_announced";
const POLL_PERIOD: Duration = Duration::from_millis(250);
/// Maximum delay after repeated failures.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);
/// Maximum number of approvals announced between two writes of the setting.
const BATCH_MAX: usize = 32;
/// Maximum size of the arguments in an event. Longer ones are omitted.
const ARGUMENTS_BYTES_MAX: usize = 64 << 10;

/// The loop that announces approvals. Dropping it stops the loop.
pub struct Announcer {
    _task: AbortOnDropHandle<()>,
}

impl Announcer {
    /// Spawns the loop, unless no webhook is configured.
    pub fn start(approvals: &Approvals, egress: &Egress) -> Option<Self> {
        let url = approvals.config.tools.webhook.as_ref()?;
        let webhook = Webhook::new(egress.clone(), url.as_str())
            .inspect_err(|error| tracing::warn!(%error, "approvals will not be announced"))
            .ok()?;
        let task = tokio::spawn(run(approvals.clone(), webhook));
        Some(Self {
            _task: AbortOnDropHandle::new(task),
        })
    }
}

async fn run(approvals: Approvals, webhook: Webhook) {
    let mut delay = POLL_PERIOD;
    loop {
        tokio::time::sleep(delay).await;
        if !approvals.tasks.inner.cluster.leads() {
            continue;
        }
        let announced = Box::pin(announce_batch(&approvals, &webhook)).await;
        if let Err(error) = &announced {
            tracing::warn!(%error, "cannot announce approvals; will retry");
        }
        delay = match announced {
            Ok(true) => POLL_PERIOD,
            Ok(false) | Err(_) => (delay * 2).min(RETRY_DELAY_MAX),
        };
    }
}

/// Announces the oldest approvals that are not announced yet. Returns false if the webhook is unavailable.
async fn announce_batch(approvals: &Approvals, webhook: &Webhook) -> Result<bool, Error> {
    let cluster = &approvals.tasks.inner.cluster;
    let setting = cluster.state().setting(LAST_ANNOUNCED_SETTING).await?;
    let after = setting.and_then(|it| it.value.parse().ok());
    let page = approvals.read_page(after, BATCH_MAX, ARGUMENTS_BYTES_MAX, |_| true);
    let (mut last, mut is_available) = (None, true);
    for approval in page.await?.approvals {
        let id = approval.id.to_string();
        if let Err(error) = webhook.send(&id, &event(&approval)).await {
            is_available = !error.is_transient();
            tracing::warn!(approval = id, %error, will_retry = !is_available, "cannot announce an approval");
        }
        if !is_available {
            break;
        }
        last = Some(id);
    }
    if let Some(value) = last {
        let name = LAST_ANNOUNCED_SETTING.to_owned();
        let command = Kind::SetSetting(SetSetting { name, value });
        let deadline = Caller::default().deadline();
        let committed = cluster
            .propose(command, Writer::default(), deadline)
            .await?;
        cluster
            .state()
            .wait_applied(committed.index, deadline)
            .await;
    }
    Ok(is_available)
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
