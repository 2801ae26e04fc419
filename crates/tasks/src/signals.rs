//! Signals: messages that people and webhooks send to a task.

use base::erased::boxed;
use cluster::proto::command::Kind;
use cluster::proto::{LetterKind, Reason, TaskLetter, TaskProgram, TaskState, TellTask};
use common::caller::Caller;
use common::util::clock::now_ms;
use runs::run::program::inbox_message;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use stored_data::cluster_error::ClusterError;
use stored_data::proposal::admit_write;

use super::{Error, QuestionId, StateConflict, Task, TaskId, Tasks};

/// Maximum number of attempts to match a signal to a wait, when the program's waits keep changing concurrently.
const MATCH_ATTEMPTS_MAX: usize = 32;

/// A signal to send to a task.
#[derive(Clone, Debug)]
pub struct Signal {
    /// The name that the code waits for.
    pub name: String,
    /// The question that the signal answers. Defaults to the open wait with this name.
    pub question: Option<QuestionId>,
    /// The value that `signal()` resolves with. `None` declines a question.
    pub value: Option<Value>,
    /// An idempotency key, which makes retries safe.
    pub key: Option<String>,
}

impl Tasks {
    /// Sends a signal. On success, it is committed on a majority of the nodes.
    ///
    /// # Errors
    /// Fails if the task is unknown, finished or a schedule, if the signal is invalid or does not match its schema, if
    /// the question is closed, if too many signals are buffered, or if the cluster cannot commit.
    #[boxed]
    pub async fn signal(
        &self,
        caller: &Caller,
        id: &TaskId,
        mut signal: Signal,
    ) -> Result<Task, Error> {
        let bytes = signal.validated_content()?;
        // A tree can take a hundred times the bytes, so none is held while the signal waits for the cluster.
        let json = signal.value.take().map(|_| bytes.clone());
        let digest = Sha256::new()
            .chain_update(&signal.name)
            .chain_update([0])
            .chain_update(&bytes)
            .finalize();
        let _permit = admit_write(&self.inner.cluster, caller, bytes.len()).await?;
        let mut record = self.require_visible(caller, id).await?;
        if record.state() == TaskState::Scheduled {
            return Err(Error::WrongState(StateConflict::SignalSchedule));
        }
        let _references = self.inner.blobs.reference_guard();
        let letter = inbox_message(&self.inner.blobs, &caller.owner, bytes).await?;
        let mut question = signal.question;
        for _ in 0..MATCH_ATTEMPTS_MAX {
            let program = record.program.take().unwrap_or_default();
            let mut asks = program.asks.iter().filter(|it| it.name == signal.name);
            let ask = asks.find(|ask| match question {
                Some(question) => question == QuestionId::of(ask),
                None => ask.until_ms == 0 || ask.until_ms > now_ms(),
            });
            let runs = self.inner.executions.runs();
            if let Some((ask, json)) = ask.zip(json.as_ref())
                && !ask.schema.is_empty()
                && let value = serde_json::from_slice::<Value>(json).map_err(|error| Error::Field {
                    field: "value",
                    reason: error.to_string(),
                })?
                && let Some(why) =
                    Box::pin(runs.signal_mismatch(&caller.owner, &ask.schema, &value)).await?
                // The question that a retry has already answered may have had another schema.
                && !self.is_retry(caller, id.as_str().as_bytes(), signal.key.as_deref(), &digest[..]).await?
            {
                let reason = format!("the signal does not fit its schema: {why}");
                return Err(Error::Field {
                    field: "value",
                    reason,
                });
            }
            // On a retry, the answer stays bound to the question that was open when it arrived.
            question = question.or(ask.filter(|it| !it.question.is_empty()).map(QuestionId::of));
            let meant = question.or(ask.map(QuestionId::of)).unwrap_or_default();
            let command = Kind::TellTask(TellTask {
                id: id.to_string(),
                fence: 0,
                letter: Some(TaskLetter {
                    call: meant.call,
                    kind: LetterKind::Signal.into(),
                    name: signal.name.clone(),
                    time_ms: now_ms(),
                    ..letter.clone()
                }),
                ask_index: meant.index,
                idempotency_key: signal.key.clone().unwrap_or_default(),
                request_digest: digest.to_vec(),
            });
            match self
                .change(caller, id, command, StateConflict::SignalFinished)
                .await
            {
                Ok(()) => return self.load_local(id).await.map_err(Error::after_commit),
                Err(Error::Cluster(ClusterError::Refused { reason }))
                    if reason == i32::from(Reason::Conflict) => {}
                Err(Error::Full { .. }) => return Err(Error::SignalsFull),
                Err(error) => return Err(error),
            }
            record = self.require_visible(caller, id).await?;
            let program = record.program.as_deref().unwrap_or(&program);
            if let Some(how) = closed_reason(program, &signal.name, question) {
                return Err(Error::QuestionOver {
                    name: signal.name,
                    how,
                });
            }
        }
        Err(cluster::node::ReadError::Lagging.into())
    }
}

impl Signal {
    /// Maximum size of a signal's value, as JSON.
    pub const BYTES_MAX: usize = 64 << 10;

    /// Validates the signal and returns the content of its inbox message.
    fn validated_content(&self) -> Result<Vec<u8>, Error> {
        let bytes = self
            .value
            .as_ref()
            .map(Value::to_string)
            .unwrap_or_default();
        let is_name = base::names::is_name;
        let (field, reason) = if !is_name(&self.name) {
            (
                "name",
                "a signal name must be 1 to 256 bytes without control characters".to_owned(),
            )
        } else if !self.key.as_deref().is_none_or(is_name) {
            (
                "idempotency_key",
                "an idempotency key must be 1 to 256 bytes without control characters".to_owned(),
            )
        } else if bytes.len() > Self::BYTES_MAX {
            (
                "value",
                format!(
                    "the signal is {} bytes; the limit is {}",
                    bytes.len(),
                    Self::BYTES_MAX
                ),
            )
        } else {
            return Ok(bytes.into());
        };
        Err(Error::Field { field, reason })
    }
}

/// Returns why a question no longer accepts an answer, or `None` if the signal can be retried.
fn closed_reason(
    program: &TaskProgram,
    name: &str,
    question: Option<QuestionId>,
) -> Option<&'static str> {
    const LATE: &str = "it has timed out";
    let is_meant = |other: &str, index, call| {
        other == name && question.is_none_or(|it| it == QuestionId { index, call })
    };
    let mut closed = program.closed.iter().rev();
    if let Some(ask) = program
        .asks
        .iter()
        .find(|it| is_meant(&it.name, it.index, it.call))
        && (question.is_some() || !ask.question.is_empty())
        && (1..=now_ms()).contains(&ask.until_ms)
    {
        return Some(LATE);
    }
    match closed
        .find(|it| is_meant(&it.name, it.index, it.call))
        .map(|it| it.by())
    {
        Some(LetterKind::Signal) => Some("it is already answered"),
        Some(LetterKind::TimedOut) => Some(LATE),
        Some(_) => Some("it was cancelled"),
        None => question.map(|_| "the task has no question with this id"),
    }
}
