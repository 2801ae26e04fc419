//! Calls that may have left, and whose replies were lost with a node.
//!
//! The program stands still until each has a reply. Else one of its own time-outs would fail the call, and a library that
//! sees a failure sends the request again.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::proto::{LetterKind, TaskAsk, TaskProgram};
use futures::future::join_all;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use worker_protocol::Answer;

use super::board::Board;
use super::post::Post;
use super::step::{OpenCall, Stage, failed, whole};
use crate::clock::now_ms;
use crate::config::OnUnknown;
use crate::outside::{FailureCode, Head};
use crate::service::sessions::Error;

/// The name under which a person is asked.
pub const OUTCOME: &str = "outcome";
const SCHEMA: &str = r#"{"anyOf":[{"enum":["again","failed"]},{"type":"object","required":["status"],"additionalProperties":false,"properties":{"status":{"type":"integer","minimum":200,"maximum":599},"headers":{"type":"object","additionalProperties":{"type":"string"}},"body":{}}}]}"#;
/// A host that can't answer a repeat is asked again after a part of the request's age, within these bounds.
const AGAIN_MS: (u64, u64) = (500, 300_000);

/// What is needed to give calls their replies.
pub(super) struct Recovery<'a> {
    pub board: &'a Board,
    pub post: &'a Post,
    pub program: &'a TaskProgram,
    pub reply_bytes_max: usize,
    /// For one request.
    pub timeout: Duration,
}

/// What comes of one call.
enum Fate {
    Answered(Answer),
    /// A person is asked; this is known of it.
    Asked(String),
    /// It is sent again then, in milliseconds since 1970.
    Later(u64),
}

/// A reply that a person has found out.
#[derive(Deserialize)]
struct Found {
    status: u16,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    #[serde(default)]
    body: Value,
}

impl Recovery<'_> {
    /// Commits a reply for each call that can have one. False when the program has left the node to wait for the others.
    pub async fn settle(&self) -> Result<bool, Error> {
        let program = self.program;
        let is_lost = |call: &&OpenCall| program.under_way.iter().any(|it| it.call == call.id);
        let lost: Vec<_> = self
            .board
            .table()
            .calls()
            .filter(is_lost)
            .cloned()
            .collect();
        let mut waits = self.board.table().waits(program.news);
        waits.asks.clone_from(&program.asks);
        let mut said = BTreeMap::new();
        for letter in program
            .letters
            .iter()
            .filter(|it| it.kind() == LetterKind::Signal)
        {
            if lost.iter().any(|it| it.id == letter.call) {
                let value: Value =
                    serde_json::from_slice(&self.post.open(letter).await?).unwrap_or_default();
                said.insert(letter.call, value);
            }
        }
        if !said.is_empty() {
            // An "again" is good for one request: it is used up before that leaves.
            let mut used = waits.clone();
            used.unread.retain(|call| !said.contains_key(call));
            self.post.stand(used).await?;
        }
        let fates = join_all(lost.iter().map(|call| self.fate(call, said.get(&call.id)))).await;
        for (call, fate) in lost.iter().zip(fates) {
            let wake_ms = match fate {
                Fate::Answered(answer) => {
                    // With no time of its own it comes before each time-out.
                    self.post.reply(answer, 0, lost.len() == 1).await?;
                    continue;
                }
                Fate::Later(time_ms) => time_ms,
                Fate::Asked(known) => {
                    let question = format!(
                        "{} {known}. Answer \"again\" to send it again, \"failed\" to let it fail, or give its reply as \
                         {{\"status\": 200, \"body\": …}}",
                        call.what
                    );
                    waits.asks.push(TaskAsk {
                        call: call.id,
                        name: OUTCOME.to_owned(),
                        question,
                        schema: SCHEMA.to_owned(),
                        ..TaskAsk::default()
                    });
                    u64::MAX
                }
            };
            waits.wake_ms = Some(wake_ms.min(waits.wake_ms.unwrap_or(u64::MAX)));
        }
        if waits.wake_ms.is_none() {
            return Ok(true);
        }
        self.post.stand(waits).await.map(|()| false)
    }

    async fn fate(&self, call: &OpenCall, said: Option<&Value>) -> Fate {
        let Stage::Sent { at_ms, key } = &call.stage else {
            return Fate::Asked("may have been sent".to_owned());
        };
        let mut known = format!(
            "was sent at {} and its answer is lost",
            cluster::schedule::time_text(*at_ms)
        );
        let fails = |known: &str| {
            Fate::Answered(failed(
                call.id,
                FailureCode::OutcomeUnknown,
                format!("{} {known}", call.what),
            ))
        };
        if let Some(said) = said.filter(|said| **said != "again") {
            return Found::deserialize(said)
                .map_or_else(|_| fails(&known), |it| Fate::Answered(it.answer(call.id)));
        }
        if said.is_none() && self.program.asks.iter().any(|it| it.call == call.id) {
            return Fate::Asked(known);
        }
        // None where the rules call it safe by now.
        let effect = self.board.table().dialer.effect(&call.request);
        let unknown = effect.as_ref().and_then(|it| it.rule.unknown);
        let is_free = match (&effect, unknown) {
            (None, _) | (_, Some(OnUnknown::Again)) => true,
            (Some(effect), unknown) => effect.is_idempotent && unknown.is_none(),
        };
        let is_allowed = effect.is_none_or(|it| it.is_allowed);
        let has_key = is_allowed && key.as_ref().is_some_and(|key| now_ms() < key.until_ms);
        if said.is_some() || is_free || has_key {
            let answer = self.repeat(call).await;
            let status = answer.as_ref().and_then(|it| Head::of(it).status);
            match (answer, status) {
                // The first may still be at work.
                (_, None | Some(409 | 429 | 500..)) if has_key && !self.program.cancelling => {
                    let pause_ms =
                        (now_ms().saturating_sub(*at_ms) / 4).clamp(AGAIN_MS.0, AGAIN_MS.1);
                    return Fate::Later(now_ms() + pause_ms);
                }
                (Some(answer), Some(..400)) => return Fate::Answered(answer),
                (Some(answer), _) if said.is_some() || is_free => return Fate::Answered(answer),
                // That says nothing of the first: a token may have run out since.
                (_, Some(status)) => known.push_str(&format!(
                    "; sent again with its key, it got the status {status}"
                )),
                (_, None) => known.push_str("; sent again, it got no answer"),
            }
        }
        if self.program.cancelling {
            self.board.table().abandon(call.what.clone());
        }
        match self.program.cancelling || unknown == Some(OnUnknown::Reject) {
            true => fails(&known),
            false => Fate::Asked(known),
        }
    }

    async fn repeat(&self, call: &OpenCall) -> Option<Answer> {
        let mut single = self.board.table().dial(call.id, false);
        let (_, mut nobody) = mpsc::channel(1);
        let answer = single.answer(self.reply_bytes_max, &mut nobody, drop);
        tokio::time::timeout(self.timeout, answer).await.ok()
    }
}

impl Found {
    fn answer(self, id: u32) -> Answer {
        let headers = self
            .headers
            .into_iter()
            .map(|(name, value)| (name.to_ascii_lowercase(), value));
        let mut headers: BTreeMap<_, _> = headers.collect();
        let body = match self.body {
            Value::Null => String::new(),
            Value::String(text) => text,
            other => {
                headers
                    .entry("content-type".to_owned())
                    .or_insert_with(|| "application/json".to_owned());
                other.to_string()
            }
        };
        let has_body = !matches!(self.status, 204 | 205 | 304);
        let head = json!({"status": self.status, "reason": "", "headers": Vec::from_iter(headers), "has_body": has_body});
        whole(id, &head, body.into())
    }
}
