//! Passes the messages in a task's inbox to its running program.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use cluster::proto::{LetterKind, TaskRecord};
use common::util::clock::now_ms;
use futures::FutureExt as _;
use prost::Message as _;
use sessions::Error;
use stored_data::internal_error::RecordKey;
use worker_protocol::to_worker::Frame;
use worker_protocol::{Answer, Pause};

use super::Program;
use crate::run::program::schema::Matcher;
use crate::run::program::step::Stage;
use crate::run::program::{delivery, signal_request};

/// How often a running program polls its inbox.
const INBOX_POLL_PERIOD: Duration = Duration::from_millis(25);

impl Program<'_> {
    /// Delivers inbox messages to the running slice. Returns only on an error, such as the task being reassigned.
    pub(super) async fn watch(&self) -> Error {
        // No message can arrive before the first step.
        if self.steps == 0 {
            return std::future::pending().await;
        }
        let mut changes = self.inbox.cluster.state().watch_task(&self.inbox.task.id);
        // A result may have arrived since the last step read the record.
        changes.mark_changed();
        let started = Instant::now();
        let mut idle_since = started;
        loop {
            let awaits_client = self.pending_calls.table().awaits_client();
            tokio::select! {
                Ok(()) = changes.changed(), if awaits_client => {}
                () = tokio::time::sleep(INBOX_POLL_PERIOD) => {}
            }
            let version_before = self.inbox_version.load(Ordering::Relaxed);
            if let Err(error) = self.poll_inbox().await {
                return error;
            }
            let mut table = self.pending_calls.table();
            let pause_delay = if table.awaits_approval() {
                self.approval_pause_delay
            } else {
                self.client_pause_delay.min(self.limits.run.timeout / 4)
            };
            let is_waiting = table.is_idle() && (table.awaits_approval() || table.awaits_client());
            // While results keep arriving, only the slice's timeout calls for a pause.
            let is_being_served = awaits_client
                && self.inbox_version.load(Ordering::Relaxed) != version_before
                && started.elapsed() < self.limits.run.timeout / 4;
            if !is_waiting || is_being_served {
                idle_since = Instant::now();
            } else if idle_since.elapsed() >= pause_delay {
                idle_since = Instant::now();
                self.is_client_slow.store(true, Ordering::Relaxed);
                table.deliver(Frame::Pause(Pause {}));
            }
        }
    }

    /// Lets the responses to sent calls reach the inbox after the code was stopped. They would otherwise be in doubt.
    pub(super) async fn await_responses(&self) {
        let deadline = Instant::now() + self.limits.run.timeout;
        let is_pending = || self.pending_calls.table().awaits_response();
        while is_pending() && Instant::now() < deadline && !self.guard.record.cancel.is_cancelled()
        {
            tokio::time::sleep(INBOX_POLL_PERIOD).await;
        }
    }

    pub(super) async fn poll_inbox(&self) -> Result<(), Error> {
        self.deliver_inbox(
            &self
                .inbox
                .record_at(now_ms().max(self.settings.woken_ms))
                .await?,
        )
        .await
    }

    /// Delivers new inbox messages and a cancellation request from the task's record to the pending calls.
    pub(super) async fn deliver_inbox(&self, task: &TaskRecord) -> Result<(), Error> {
        let program = task
            .program
            .as_deref()
            .ok_or_else(|| RecordKey::Task(&task.id).missing("program"))?;
        // Sort by event time: a timeout is committed when a node notices it, which may be long after it was due.
        let mut messages: Vec<_> = program.letters.iter().collect();
        messages.sort_by_key(|message| message.time_ms);
        let matcher = Matcher {
            runs: &self.guard.inner,
            owner: &self.guard.record.owner,
            is_task: true,
            timeout: delivery::MATCH_TIMEOUT,
        };
        let mut vacant = Vec::new();
        for message in messages {
            let Some(call) = self.pending_calls.table().awaiting_message(message.call) else {
                continue;
            };
            if self.delivery.is_vacated(call.id) {
                continue;
            }
            let content = self.inbox.read_message(message).await?;
            match (message.kind(), &call.stage) {
                (LetterKind::Reply, _) => {
                    let answer = Answer::decode(content)
                        .map_err(|cause| RecordKey::Task(&task.id).invalid("letters", cause))?;
                    self.pending_calls.table().deliver_message(
                        call.id,
                        message.time_ms,
                        Frame::Answer(answer),
                    );
                }
                (_, Stage::Signal) => {
                    let ask = signal_request::read(call.id, &call.request)
                        .map_err(|cause| RecordKey::Task(&task.id).invalid("asks", cause))?;
                    self.delivery
                        .deliver(
                            &self.pending_calls,
                            &matcher,
                            ask,
                            message,
                            &content,
                            &mut vacant,
                        )
                        .boxed()
                        .await?;
                }
                _ => {}
            }
        }
        self.pending_calls
            .table()
            .apply_decisions(&program.approvals);
        self.pending_calls.table().apply_claims(program);
        if program.cancelling {
            self.pending_calls.table().cancel();
            self.guard
                .record
                .context
                .parts
                .iter()
                .for_each(|part| part.interrupt());
        }
        self.inbox_version.store(program.news, Ordering::Relaxed);
        Ok(())
    }
}
