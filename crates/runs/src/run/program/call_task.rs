//! Performs one pending call of a durable program.

use std::sync::{Mutex, Weak};

use common::config::ProgramsConfig;
use common::util::clock::now_ms;
use egress::{FailureCode, SingleCall};
use supervisor::CallMessage;
use tokio::sync::mpsc;
use worker_protocol::ChunkRequest;
use worker_protocol::to_worker::Frame;

use super::inbox::TaskInbox;
use super::pending_calls::{PendingCallTable, PendingCalls};
use super::step::failed_answer;

/// Performs one call. [`PendingCalls`] aborts it when the code has received the end of the response or closes the call.
pub(super) struct CallTask {
    pub id: u32,
    pub table: Weak<Mutex<PendingCallTable>>,
    pub inbox: TaskInbox,
    pub config: ProgramsConfig,
    pub from_code: mpsc::Receiver<CallMessage>,
}

fn with_table(table: &Weak<Mutex<PendingCallTable>>, change: impl FnOnce(&mut PendingCallTable)) {
    if let Some(table) = table.upgrade() {
        change(&mut PendingCalls(table).table());
    }
}

impl CallTask {
    /// Makes the call. `is_alone` is `Some` for a call with side effects, whose response is committed before it is
    /// delivered, and says whether this is the only such call in flight.
    pub async fn perform(mut self, mut call: SingleCall, is_alone: Option<bool>) {
        let deliver = |frame| with_table(&self.table, |table| table.deliver(frame));
        let answer = call
            .answer(self.config.reply_bytes_max, &mut self.from_code, deliver)
            .await;
        if let Some(is_alone) = is_alone
            && let Err(error) = self
                .inbox
                .commit_reply(answer.clone(), now_ms(), is_alone)
                .await
        {
            return tracing::warn!(%error, "a call response arrived too late for its task");
        }
        deliver(Frame::Answer(answer));
        loop {
            deliver(call.next(&mut self.from_code).await);
        }
    }

    /// Collects a streamed request body, because the whole body must be in a step before any of it is sent.
    pub async fn collect_body(mut self) {
        let (id, bytes_max) = (self.id, self.config.request_bytes_max);
        let mut body = Vec::new();
        loop {
            with_table(&self.table, |table| {
                table.deliver(Frame::Want(ChunkRequest { id }))
            });
            let Some(CallMessage::Piece(chunk)) = self.from_code.recv().await else {
                return;
            };
            body.extend(chunk.bytes);
            if body.len() > bytes_max {
                let why = format!(
                    "nothing was sent: the request body exceeds a task's limit of {bytes_max} bytes; raise \
                     --task-request-mb"
                );
                let refusal = Frame::Answer(failed_answer(id, FailureCode::BytesSentLimit, why));
                return with_table(&self.table, |table| table.deliver(refusal));
            }
            if chunk.end.is_some() {
                return with_table(&self.table, |table| table.set_body(id, body));
            }
        }
    }
}
