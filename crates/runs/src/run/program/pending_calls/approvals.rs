//! Holds calls back until a person approves them.
//!
//! A call that needs approval stays [`Stage::Due`]. Only a decision in the task's record releases it. The step that
//! records the call as sent no longer lists the approval, so one commit both uses the approval and permits the sending.

use std::sync::Arc;

use cluster::proto::{ApprovalDecision, TaskApproval};
use egress::FailureCode;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use worker_protocol::Pause;
use worker_protocol::to_worker::Frame;

use super::{OPEN_MAX, PendingCallEntry, PendingCallTable};
use crate::run::program::step::{OpenCall, Stage, failed_answer};

/// Maximum size of the arguments that are copied into the task's record. Longer ones are read from the step.
const INLINE_ARGUMENTS_BYTES_MAX: usize = 2048;
/// Maximum length of a tool's name in the task's record.
const TOOL_BYTES_MAX: usize = 256;

/// What an approver is asked about a call. A step stores the question, but never the decision.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::run::program) struct ApprovalRequest {
    pub tool: String,
    /// The call's arguments, as JSON.
    pub arguments: Arc<str>,
    /// The SHA-256 of the call's operation, request and body.
    digest: [u8; 32],
}

impl OpenCall {
    /// Marks the call as one that needs approval, even if a rule calls it safe.
    pub(super) fn require_approval(&mut self, request: ApprovalRequest) {
        if self.what.is_empty() {
            self.what.clone_from(&request.tool);
        }
        if self.stage == Stage::Safe {
            self.stage = Stage::Due;
        }
        self.approval = Some(request);
    }

    /// The entry for the task's record, if the call needs approval.
    pub fn to_task_approval(&self) -> Option<TaskApproval> {
        let request = self.approval.as_ref()?;
        let is_short = request.arguments.len() <= INLINE_ARGUMENTS_BYTES_MAX;
        Some(TaskApproval {
            call: self.id,
            tool: request.tool.clone(),
            arguments: if is_short { &request.arguments[..] } else { "" }.to_owned(),
            digest: request.digest.to_vec(),
            in_doubt: self.stage != Stage::Due,
            ..TaskApproval::default()
        })
    }

    /// Finds the decision about exactly this request, in its current stage.
    pub fn decision<'a>(&self, approvals: &'a [TaskApproval]) -> Option<&'a ApprovalDecision> {
        let key = (self.id, self.stage != Stage::Due);
        let digest = self.approval.as_ref()?.digest;
        let mut approvals = approvals.iter();
        let approval = approvals.find(|approval| {
            (approval.call, approval.in_doubt) == key && approval.digest == digest
        });
        approval?.decision.as_ref()
    }
}

impl PendingCallEntry {
    pub(super) fn awaits_approval(&self) -> bool {
        self.call.stage == Stage::Due
            && self.call.approval.is_some()
            && !self.is_approved
            && !self.needs_recovery
    }
}

impl PendingCallTable {
    /// Builds the question for a call from the request that will be sent, if this node's rules require approval.
    pub(super) fn approval_request(&self, call: &OpenCall) -> Option<ApprovalRequest> {
        let body = call.body.as_ref().map_or(&[][..], |body| &body.0);
        let mut subject = self
            .call_factory
            .approval(call.operation, &call.request, body)?;
        let digest = Sha256::new()
            .chain_update(call.operation.to_be_bytes())
            .chain_update((call.request.len() as u64).to_be_bytes())
            .chain_update(&call.request)
            .chain_update(body);
        let tool_bytes = subject.tool.floor_char_boundary(TOOL_BYTES_MAX);
        subject.tool.truncate(tool_bytes);
        Some(ApprovalRequest {
            tool: subject.tool,
            arguments: subject.arguments.into(),
            digest: digest.finalize().into(),
        })
    }

    /// Rebuilds the question for a call whose streamed body is now complete.
    pub(super) fn update_approval_request(&mut self, id: u32) {
        if let Some(request) = self.approval_request(&self.open[&id].call) {
            self.open
                .entry(id)
                .and_modify(|entry| entry.call.require_approval(request));
        }
    }

    /// Applies this node's approval rules to a call from a step. Returns whether the call newly needs approval.
    ///
    /// A call of the task's own step keeps its question, even if this node has no rule for it. The step of another task
    /// may have been imported, so its question is not trusted.
    pub(super) fn restore_approval_request(&self, call: &mut OpenCall, is_own: bool) -> bool {
        if !is_own {
            call.approval = None;
        }
        if call.approval.is_some() || matches!(call.stage, Stage::Live { .. }) {
            return false;
        }
        let request = self.approval_request(call);
        request
            .map(|request| call.require_approval(request))
            .is_some()
    }

    /// The approvals that the next step lists. Calls beyond [`OPEN_MAX`] are listed as earlier ones are decided.
    pub(super) fn to_task_approvals(&self) -> Vec<TaskApproval> {
        let due = self
            .open
            .values()
            .filter(|entry| !entry.needs_recovery)
            .map(|entry| &entry.call)
            .filter(|call| call.stage == Stage::Due && !call.awaits_admission());
        due.filter_map(OpenCall::to_task_approval)
            .take(OPEN_MAX)
            .collect()
    }

    /// Whether any call is waiting for a decision.
    pub fn awaits_approval(&self) -> bool {
        self.open.values().any(PendingCallEntry::awaits_approval)
    }

    /// Applies the decisions in the task's record. An approved call is sent after the next step; a denied one fails.
    pub fn apply_decisions(&mut self, approvals: &[TaskApproval]) {
        self.timeline.set_approvals(approvals);
        let waiting = self.open.values();
        let waiting = waiting.filter(|entry| entry.awaits_approval() && !entry.is_reported);
        let decided =
            waiting.filter_map(|entry| Some((entry.call.id, entry.call.decision(approvals)?)));
        let mut decided: Vec<_> = decided.collect();
        decided.sort_by_key(|(_, decision)| decision.time_ms);
        for (id, decision) in decided {
            if decision.approved {
                self.approve(id);
                self.deliver_at(decision.time_ms, Frame::Pause(Pause {}));
                continue;
            }
            let message = with_reason("an approver denied the call", decision);
            let answer = failed_answer(id, FailureCode::ApprovalDenied, message);
            self.deliver_message(id, decision.time_ms, Frame::Answer(answer));
        }
    }

    /// Lets the call pass the egress's approval check. The caller must have found the decision in the task's record.
    pub fn approve(&mut self, id: u32) {
        self.open
            .entry(id)
            .and_modify(|entry| entry.is_approved = true);
    }
}

/// Appends the approver's reason, if there is one, to a message.
pub(in crate::run::program) fn with_reason(message: &str, decision: &ApprovalDecision) -> String {
    match &decision.reason[..] {
        "" => message.to_owned(),
        reason => format!("{message}: {reason}"),
    }
}
