//! What agents contribute to the audit log: the targets of requests, and an entry for each tool call.

use std::time::Duration;

use cluster::proto::AgentRecord;
use common::audit::{AuditNote, Outcome, PendingEntry, Protocol};
use common::caller::Owner;
use common::error_code::CallerError as _;

use super::host::LoopHost;
use super::record::{AgentSettings, decode, session_name};
use super::tools::ToolOutput;
use super::{AgentWait, Error, NewAgent};

/// Delay before a tool call asks a strict audit log for admission again.
const ADMISSION_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Names an existing agent in the current request's entry.
pub(super) fn note_agent(record: &AgentRecord) {
    AuditNote::update_current(|entry| {
        let settings = decode::<AgentSettings>(&record.id, "settings", &record.settings).ok();
        entry.target.belongs_to = Some(Owner::of_record(&record.owner));
        entry.target.agent = Some(record.id.clone());
        entry.target.project = settings.and_then(|settings| settings.project);
    });
}

/// Names what a new agent starts from.
pub(super) fn note_new_agent(new: &NewAgent) {
    AuditNote::record_allowlists(new.allow_net.as_deref(), new.allow_tools.as_deref());
    AuditNote::update_current(|entry| {
        entry.target.project.clone_from(&new.project);
        entry.target.session.clone_from(&new.session);
        entry.target.template.clone_from(&new.template);
    });
}

/// Names the agent that the current request creates.
pub(super) fn note_id(id: &str) {
    AuditNote::update_current(|entry| entry.target.agent = Some(id.to_owned()));
}

impl LoopHost {
    /// Runs the pending call and records it, because the owner can delete the conversation.
    pub async fn run_audited_tool(&mut self) -> Result<Result<ToolOutput, AgentWait>, Error> {
        let pending = self.begin_entry();
        let result = self.run_admitted_tool(pending.as_ref()).await;
        if let Some(pending) = pending {
            pending.finish(match &result {
                Ok(Ok(output)) if output.is_error => Outcome::Allowed { status: 422 },
                Ok(Ok(_)) => Outcome::Allowed { status: 200 },
                Ok(Err(_)) => Outcome::Allowed { status: 202 },
                Err(error) => Outcome::of_error(error.code()),
            });
        }
        result
    }

    /// No client would retry a refused call, so the agent waits for the log instead.
    async fn run_admitted_tool(
        &mut self,
        pending: Option<&PendingEntry>,
    ) -> Result<Result<ToolOutput, AgentWait>, Error> {
        while let Some(pending) = pending
            && pending.note().admit().await.is_err()
        {
            let drain = tokio::time::timeout(ADMISSION_RETRY_DELAY, self.agents.drain_started());
            if drain.await.is_ok() {
                return Err(Error::Draining);
            }
        }
        Box::pin(self.run_tool()).await
    }

    fn begin_entry(&self) -> Option<PendingEntry> {
        let audit = self.agents.0.parts.audit.as_ref()?;
        let call = self.transcript.pending.front()?;
        let pending = audit.begin(self.caller.id.clone(), Protocol::Agent, &call.name);
        pending
            .note()
            .record_caller(&self.caller.clone().with_auth_method("agent"));
        let argument = match &call.name[..] {
            "bash" => "command",
            "run_js" | "run_python" => "code",
            "grep" | "glob" => "pattern",
            _ => "file_path",
        };
        pending.note().update(|entry| {
            entry.target.agent = Some(self.record.id.clone());
            entry.target.project.clone_from(&self.settings.project);
            entry.target.session = Some(session_name(&self.record));
            entry.code = call.input[argument]
                .as_str()
                .and_then(|code| audit.code(code));
        });
        Some(pending)
    }
}
