//! Decides whether the repeat of a request with an unknown outcome may be sent.

use common::config::OnUnknown;

use super::{CallIdempotencyKey, RepeatTracker, Sending};
use crate::{Effect, Failure, FailureCode};

/// A request with an unknown outcome that a call repeats.
#[derive(Clone, Debug)]
pub struct LostRequest {
    /// When it was sent, in milliseconds since the Unix epoch.
    pub sent_ms: u64,
    /// The node's idempotency key, if the host would recognize the repeat by it.
    pub key: Option<CallIdempotencyKey>,
    /// Whether it is still in progress, and the code has only stopped waiting for it.
    pub is_in_flight: bool,
}

/// Why a repeat is not sent.
#[derive(Debug)]
pub struct Objection {
    /// Whether the rule lets a person decide instead.
    pub may_ask: bool,
    /// What the code gets if nobody is asked.
    pub failure: Failure,
}

impl RepeatTracker {
    /// The sendings of a call and of the request that it repeats.
    fn repeat_and_original(&self, id: u32) -> Option<(&Sending, &Sending)> {
        let call = self.open.get(&id)?;
        let original = call.earlier.as_ref().or(call.overdue_twin.as_ref())?;
        Some((&call.sending, original))
    }

    /// Returns the request that a call repeats.
    pub fn repeated_by(&self, id: u32, now_ms: u64) -> Option<LostRequest> {
        let (repeat, original) = self.repeat_and_original(id)?;
        let has_same_key = original.identity.own_key == repeat.identity.own_key;
        Some(LostRequest {
            sent_ms: original.sent_ms?,
            key: original
                .key
                .clone()
                .filter(|key| has_same_key && now_ms < key.until_ms),
            is_in_flight: self.open.get(&id)?.earlier.is_none(),
        })
    }

    /// The idempotency key that the node adds to a call: that of the request which it repeats, or a new one.
    pub fn key_for(&self, id: u32, effect: &Effect, now_ms: u64) -> Option<CallIdempotencyKey> {
        self.repeated_by(id, now_ms)
            .and_then(|lost| lost.key)
            .or_else(|| CallIdempotencyKey::of(effect, now_ms))
    }

    /// Returns `None` unless the call is a repeat that neither a rule nor an idempotency key allows.
    pub fn objection(&self, id: u32, effect: &Effect, now_ms: u64) -> Option<Objection> {
        let lost = self.repeated_by(id, now_ms)?;
        let (repeat, original) = self.repeat_and_original(id)?;
        let own_key = &repeat.identity.own_key;
        let has_changed_key = *own_key != original.identity.own_key;
        // An operator who sets `unknown` without `idempotency` does not rely on the host's handling of keys.
        let trusts_own_key = effect.rule.idempotency.is_none() && effect.rule.unknown.is_none();
        if lost.key.is_some()
            || (own_key.is_some() && !has_changed_key && trusts_own_key)
            || effect.on_unknown() == OnUnknown::Again
        {
            return None;
        }
        let remedy = if !repeat.identity.is_http {
            "Only a tool that is declared `safe` may be repeated"
        } else if effect.rule.unknown.is_some() {
            "`unknown` in the host's [net] rule forbids a repeat"
        } else if has_changed_key {
            "A repeat must have the same idempotency key"
        } else if original.key.is_some() {
            "The host may have forgotten its idempotency key"
        } else {
            "A repeat needs the same Idempotency-Key header in all attempts, if the host supports that, or \
             `idempotency`, `safe = true` or `unknown = \"again\"` in the host's [net] rule"
        };
        let state = match lost.is_in_flight {
            true => "is still unanswered",
            false if original.is_late => "was answered after the code had stopped waiting",
            false => "got no complete response",
        };
        let message = format!(
            "nothing was sent: an identical {} {state}, and may have taken effect, so check its outcome. {remedy}",
            effect.what
        );
        Some(Objection {
            may_ask: effect.on_unknown() == OnUnknown::Ask && !lost.is_in_flight,
            failure: Failure::new(FailureCode::OutcomeUnknown, message),
        })
    }
}
