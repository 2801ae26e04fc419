//! Decides what an agent does next. The decision has no state of its own, so any node can continue a conversation.

use std::time::Duration;

use common::util::backoff::Backoff;
use models::StopReason;

use super::WaitReason;
use super::model_calls::{Failure, FailureKind};
use super::stall::Stall;

/// The used share of the context window above which the conversation is compacted.
const COMPACTION_THRESHOLD: f64 = 0.8;
/// How many identical calls may precede a call before its result says so.
const REPEATS_NOTICED: u32 = 2;
const OVERLOAD_DELAY_MIN: Duration = Duration::from_secs(5);
const OVERLOAD_DELAY_MAX: Duration = Duration::from_secs(300);
/// About a day of retries.
const OVERLOADS_MAX: u32 = 288;
/// About five minutes of retries.
const SUSPECT_FAILURES_MAX: u32 = 6;

/// One step of the loop. Each ends with a checkpoint, unless a model call fails.
#[derive(Debug, PartialEq)]
pub(super) enum Action {
    /// Calls the model.
    Turn,
    /// Replaces the conversation with the model's summary of it.
    Compact,
    /// Runs the pending call, and adds `remark` to its result.
    Tool { remark: Option<String> },
    /// Resolves the pending call with the unread messages.
    Answer,
    /// Resolves the pending call with an error, without running it.
    Reject(&'static str),
    /// Adds a remark for the model.
    Note(String),
    /// Makes the agent idle.
    Finish,
    /// Stops until the next message.
    Wait { reason: WaitReason, text: String },
    /// Suspends the agent because the provider is overloaded.
    Sleep { ms: u64, text: String },
    /// Stops with an error.
    Fail(String),
}

impl Action {
    /// Whether the action calls the model or a tool.
    pub(crate) fn is_call(&self) -> bool {
        matches!(self, Self::Turn | Self::Compact | Self::Tool { .. })
    }
}

/// Everything that a decision depends on.
#[derive(Debug, Default)]
pub(super) struct LoopState {
    pub call: Option<PendingCall>,
    /// Whether a message has not reached the model yet.
    pub has_unread: bool,
    /// Why the model stopped, if nothing has followed its turn.
    pub stop: Option<StopReason>,
    pub stall: Stall,
    pub window_tokens: u64,
    /// The used share of the model's context window.
    pub context_used: f64,
    pub is_compactable: bool,
    /// The number of model calls in a row that found the provider overloaded.
    pub overloads: u32,
    /// How many of those may be permanent, or were paid for.
    pub suspect_failures: u32,
    /// The failure of the previous action.
    pub failure: Option<Failure>,
}

/// The first tool call that has no result.
#[derive(Debug, Default)]
pub(super) struct PendingCall {
    pub name: String,
    /// The `question` argument, if it is a string.
    pub question: Option<String>,
    /// How many identical calls directly precede this one.
    pub repeats: u32,
    /// Whether the agent was cancelled, forked or paused for a question after the model made the call.
    pub is_stale: bool,
    /// Whether the call follows another of its turn or is interrupted, and is known not to have started.
    pub is_skippable: bool,
}

pub(super) fn next_action(mut state: LoopState) -> Action {
    if let Some(failure) = state.failure.take() {
        return recover(failure, &state);
    }
    if let Some(call) = state.call {
        return resolve_call(call, state.has_unread);
    }
    match state.stop.filter(|_| !state.has_unread) {
        Some(StopReason::Refusal) => {
            Action::Fail(state.stall.explain("the model refused to answer"))
        }
        Some(stop) if state.stall.is_exhausted() => {
            Action::Fail(state.stall.error(stop, state.window_tokens))
        }
        Some(StopReason::EndTurn) if state.stall.replies > 0 => {
            Action::Note("Your reply was empty. Continue, or give your final answer.".to_owned())
        }
        Some(StopReason::EndTurn) => Action::Finish,
        Some(StopReason::OutputLimit) => Action::Note(
            "Your reply reached the output limit. Continue, in smaller steps.".to_owned(),
        ),
        Some(StopReason::MalformedCall) => {
            let problem = state
                .stall
                .explain("Your tool call was malformed and was not run");
            Action::Note(format!("{problem}. Try again."))
        }
        _ if state.is_compactable && state.context_used > COMPACTION_THRESHOLD => Action::Compact,
        _ => Action::Turn,
    }
}

fn resolve_call(call: PendingCall, has_unread: bool) -> Action {
    if call.name == "ask_user" {
        return match call.question.filter(|question| !question.is_empty()) {
            None => Action::Reject("ask_user needs a `question`."),
            Some(text) if !has_unread => Action::Wait {
                reason: WaitReason::Question,
                text,
            },
            Some(_) if call.is_stale => Action::Answer,
            Some(_) => Action::Reject(
                "The user sent a message before seeing this question. Ask again if necessary.",
            ),
        };
    }
    if call.is_stale {
        return Action::Reject(
            "Interrupted by the user. Check the workspace before you repeat this call.",
        );
    }
    if has_unread && call.is_skippable {
        return Action::Reject(
            "Not run, because the user has sent a message. Repeat the call if it still applies.",
        );
    }
    let remark = (call.repeats >= REPEATS_NOTICED).then(|| {
        let count = call.repeats + 1;
        format!(
            "You have made this exact call {count} times in a row. Try another approach, or stop."
        )
    });
    Action::Tool { remark }
}

fn recover(failure: Failure, state: &LoopState) -> Action {
    let text = failure.message;
    match failure.kind {
        FailureKind::Budget => Action::Wait {
            reason: WaitReason::Budget,
            text,
        },
        FailureKind::Context if state.is_compactable => Action::Compact,
        FailureKind::Context => Action::Fail(format!(
            "{text}; fork the agent at its last turn with a shorter message"
        )),
        FailureKind::Rejected | FailureKind::Fatal => Action::Fail(text),
        FailureKind::Overload
            if state.overloads >= OVERLOADS_MAX
                || state.suspect_failures >= SUSPECT_FAILURES_MAX =>
        {
            let calls = state.overloads.saturating_add(1);
            Action::Fail(format!(
                "{text}; {calls} calls in a row have failed, so send a message to try again"
            ))
        }
        FailureKind::Overload => {
            // No jitter, so that every node decides alike. The retries of the failed call already had jitter.
            let delay = Backoff::new(OVERLOAD_DELAY_MIN, OVERLOAD_DELAY_MAX)
                .after(state.overloads)
                .nominal_delay();
            let ms = (delay.as_millis() as u64).max(failure.retry_after_ms);
            Action::Sleep { ms, text }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_overload_delay_doubles_up_to_its_limit_unless_the_provider_asks_for_more() {
        for (overloads, retry_after_ms, ms) in [
            (0, 0, 5000),
            (2, 1, 20_000),
            (64, 0, 300_000),
            (9, 900_000, 900_000),
        ] {
            let failure = Some(Failure {
                kind: FailureKind::Overload,
                message: String::new(),
                retry_after_ms,
            });
            let action = next_action(LoopState {
                overloads,
                failure,
                ..LoopState::default()
            });
            assert_eq!(
                action,
                Action::Sleep {
                    ms,
                    text: String::new()
                }
            );
        }
    }

    #[test]
    fn even_an_overload_is_not_retried_without_end() {
        let error = models::ModelError::Connection {
            message: "refused".to_owned(),
        };
        let action = next_action(LoopState {
            overloads: OVERLOADS_MAX,
            failure: Some(error.into()),
            ..LoopState::default()
        });
        assert!(matches!(action, Action::Fail(text) if text.contains("refused")));
    }

    #[test]
    fn an_unread_message_overrides_every_stop_reason() {
        use StopReason::{EndTurn, MalformedCall, OutputLimit, Refusal};
        for stop in [EndTurn, MalformedCall, OutputLimit, Refusal].map(Some) {
            let action = |has_unread| {
                next_action(LoopState {
                    has_unread,
                    stop,
                    ..LoopState::default()
                })
            };
            assert_eq!(action(true), Action::Turn);
            assert!(!action(false).is_call());
        }
    }

    #[test]
    fn only_a_later_message_answers_a_question() {
        let ask = |question: &str, is_stale| PendingCall {
            name: "ask_user".to_owned(),
            question: Some(question.to_owned()),
            is_stale,
            ..PendingCall::default()
        };
        assert_eq!(resolve_call(ask("Why?", true), true), Action::Answer);
        assert!(matches!(
            resolve_call(ask("Why?", false), true),
            Action::Reject(_)
        ));
        assert!(matches!(
            resolve_call(ask("", false), false),
            Action::Reject(_)
        ));
    }
}
