//! Recognizes when code repeats a request whose response it did not get. See "Lost responses" in `DESIGN.md`.

mod identity;
mod key;
mod races;
mod rule;
mod run;
mod times;
mod warning;

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use common::warnings::Warnings;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use worker_protocol::to_worker::Frame;
use worker_protocol::{Answer, Call, Close, Operation};

use self::identity::RequestIdentity;
pub use self::key::CallIdempotencyKey;
pub use self::rule::{LostRequest, Objection};
pub(crate) use self::run::Clearance;
pub use self::run::RunRepeats;
use self::warning::Hazard;
use crate::net::OutgoingRequest;
use crate::{Effect, FailureCode, ReplyHead};

/// Maximum number of lost requests that are remembered. The oldest is forgotten with a warning.
const LOST_MAX: usize = 1024;
/// The number of answered calls that are remembered, because the code may abort one before it reads the answer.
const ANSWERED_MAX: usize = 256;
/// Identical requests that start closer together than this are concurrent on purpose.
const OVERLAP_MS_MIN: u64 = 50;

/// One sending of a request.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Sending {
    identity: RequestIdentity,
    what: String,
    /// `None` while the call is queued or waits for approval.
    sent_ms: Option<u64>,
    key: Option<CallIdempotencyKey>,
    /// Whether the host has accepted it, but only after the code had stopped waiting.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_late: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct TrackedCall {
    sending: Sending,
    /// The lost request that this call repeats.
    earlier: Option<Sending>,
    /// The overdue request that this call repeats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    overdue_twin: Option<Sending>,
    /// Whether a timer has made the code go on without this call's response, as in a `Promise.race`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_overdue: bool,
    /// Whether the worker has reported that. Unlike `is_overdue`, this is no guess.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_abandoned: bool,
    /// Whether a repeat was sent while this call was in flight, and has taken its place.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_repeated: bool,
    /// Whether the code has sent this request several times at once on purpose. It then never counts as overdue.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_concurrent: bool,
    /// The warning that is due if the call reaches its host.
    hazard: Option<Hazard>,
    /// The response's status, once its head has arrived. A tool's result counts as 200.
    status: Option<u16>,
    /// The target of a redirect, without a leading `.` or a fragment, so that the absolute URL ends with it.
    location: Option<String>,
    /// The host has redirected the request, so it has received it, however this call fails.
    follows_redirect: bool,
}

impl TrackedCall {
    fn new(call: &Call, effect: &Effect, now_ms: u64) -> Option<Self> {
        if !matches!(call.operation(), Operation::Fetch | Operation::Tool) {
            return None;
        }
        let body = call.body.as_deref().unwrap_or_default();
        Some(Self {
            sending: Sending {
                identity: RequestIdentity::of(call.operation, &call.request, body, effect, now_ms),
                what: effect.what.clone(),
                sent_ms: None,
                key: None,
                is_late: false,
            },
            earlier: None,
            overdue_twin: None,
            is_overdue: false,
            is_abandoned: false,
            is_repeated: false,
            is_concurrent: false,
            hazard: None,
            status: None,
            location: None,
            follows_redirect: false,
        })
    }

    fn is_in_flight(&self) -> bool {
        self.sending.sent_ms.is_some() && self.status.is_none()
    }
}

/// Tracks the calls with side effects of one run or task. Steps store it, so its names must not change.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RepeatTracker {
    open: BTreeMap<u32, TrackedCall>,
    lost: VecDeque<Sending>,
    hazards: Vec<(Hazard, String)>,
    #[serde(skip)]
    answered: VecDeque<(u32, TrackedCall)>,
    /// When the code was last sent a frame.
    #[serde(skip)]
    last_frame: Option<Instant>,
    /// Whether the code has become idle since then, so that only a timer can make it go on.
    #[serde(skip)]
    is_idle: bool,
    /// When the program paused, if it had been sent nothing just before.
    #[serde(skip)]
    quiet_pause_ms: Option<u64>,
}

impl RepeatTracker {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty() && self.lost.is_empty() && self.hazards.is_empty()
    }

    /// Returns the state that a step stores.
    #[must_use]
    pub fn to_stored(&self) -> Self {
        Self {
            open: self.open.clone(),
            lost: self.lost.clone(),
            hazards: self.hazards.clone(),
            ..Self::default()
        }
    }

    /// Starts tracking a call whose body is complete. Each lost request is matched with one call at a time, so two equal
    /// payments that were both lost keep their two keys.
    pub fn begin(&mut self, call: &Call, effect: &Effect, now_ms: u64) {
        let Some(mut tracked) =
            TrackedCall::new(call, effect, now_ms).filter(|_| !self.open.contains_key(&call.id))
        else {
            return;
        };
        let identity = &tracked.sending.identity;
        let best_match = self
            .lost
            .iter()
            .enumerate()
            .filter(|(_, lost)| lost.identity.is_same_request(identity))
            .min_by_key(|(_, lost)| {
                (
                    lost.identity.own_key != identity.own_key,
                    lost.identity.request != identity.request,
                    lost.identity.headers != identity.headers,
                )
            })
            .map(|(position, _)| position);
        if let Some(earlier) = best_match.and_then(|position| self.lost.remove(position)) {
            let inherits_key = identity.own_key.is_none()
                && earlier.identity.own_key.is_none()
                && earlier
                    .key
                    .as_ref()
                    .is_some_and(|key| now_ms < key.until_ms);
            tracked.hazard = (inherits_key && !earlier.identity.is_identical(identity))
                .then_some(Hazard::HeadersChanged);
            tracked.earlier = Some(earlier);
        } else if let Some(twin) = self.unanswered_twin(identity) {
            if twin.is_overdue || twin.is_abandoned {
                tracked.overdue_twin = Some(twin.sending.clone());
            } else {
                let age_ms = now_ms.saturating_sub(twin.sending.sent_ms.unwrap_or(now_ms));
                let may_be_retry = identity.is_http
                    && identity.own_key.is_none()
                    && !twin.is_concurrent
                    && age_ms >= OVERLAP_MS_MIN;
                tracked.hazard = may_be_retry.then_some(Hazard::Overlapped);
                (twin.is_concurrent, tracked.is_concurrent) = (true, true);
            }
        }
        self.open.insert(call.id, tracked);
    }

    /// Starts tracking a call that is known to repeat nothing.
    fn begin_original(&mut self, call: &Call, effect: &Effect, now_ms: u64) {
        self.open
            .extend(TrackedCall::new(call, effect, now_ms).map(|tracked| (call.id, tracked)));
    }

    /// The oldest unanswered call that is the same in every respect, or an abandoned one that is the same request.
    fn unanswered_twin(&mut self, identity: &RequestIdentity) -> Option<&mut TrackedCall> {
        self.open
            .values_mut()
            .filter(|call| call.status.is_none())
            .find(|call| {
                let other = &call.sending.identity;
                other.is_identical(identity)
                    || (call.is_abandoned && other.is_same_request(identity))
            })
    }

    /// Whether a call with this description could be a repeat.
    fn has_doubt_about(&self, what: &str) -> bool {
        let overdue = self
            .open
            .values()
            .filter(|call| (call.is_overdue || call.is_abandoned) && call.is_in_flight())
            .map(|call| &call.sending);
        let mut doubts = self.lost.iter().chain(overdue);
        doubts.any(|sending| sending.what == what)
    }

    /// Tracks a safe call if it follows the redirect of a tracked one. To the code, both are one request.
    pub fn follow_redirect(&mut self, id: u32, request: &str) {
        if self
            .answered
            .iter()
            .all(|(_, call)| call.location.is_none())
        {
            return;
        }
        let Some(request) = OutgoingRequest::read(request)
            .ok()
            .filter(|request| request.hop > 0)
        else {
            return;
        };
        let position = self.answered.iter().rposition(|(_, call)| {
            call.location
                .as_ref()
                .is_some_and(|location| request.url.as_str().ends_with(location))
        });
        if let Some((_, call)) = position.and_then(|position| self.answered.remove(position)) {
            self.open.insert(
                id,
                TrackedCall {
                    status: None,
                    location: None,
                    follows_redirect: true,
                    ..call
                },
            );
        }
    }

    /// Records that a rule or a person decides about this call, so that it needs no warning.
    pub fn authorize(&mut self, id: u32) {
        if let Some(call) = self.open.get_mut(&id) {
            call.hazard
                .take_if(|hazard| *hazard != Hazard::HeadersChanged);
        }
    }

    /// Records that a call may reach its host from now on.
    pub fn mark_sent(&mut self, id: u32, at_ms: u64, key: Option<CallIdempotencyKey>) {
        if let Some(call) = self
            .open
            .get_mut(&id)
            .filter(|call| call.sending.sent_ms.is_none())
        {
            call.sending.sent_ms = Some(at_ms);
            call.sending.key = key;
            if let Some(twin) = call.overdue_twin.clone() {
                let others = self.open.range_mut(..id).map(|(_, other)| other);
                for other in others.filter(|other| other.sending.identity == twin.identity) {
                    other.is_repeated = true;
                }
            }
        }
    }

    /// Follows a frame that is delivered to the code.
    pub fn observe(&mut self, frame: &Frame) {
        if !matches!(frame, Frame::Pause(_)) {
            (self.last_frame, self.is_idle) = (Some(Instant::now()), false);
        }
        match frame {
            Frame::Answer(answer) => self.observe_answer(answer),
            Frame::Piece(chunk) => {
                if let Some(end) = &chunk.end {
                    self.end(chunk.id, error_of(end).is_some());
                }
            }
            _ => {}
        }
    }

    fn observe_answer(&mut self, answer: &Answer) {
        let Some(call) = self.open.get_mut(&answer.id) else {
            return;
        };
        if let Some(error) = error_of(&answer.reply) {
            let is_lost = error["is_outcome_unknown"] == true
                || FailureCode::LOST_RESPONSE
                    .iter()
                    .any(|lost| error["code"] == lost.as_str());
            if !is_lost && !call.follows_redirect {
                call.sending.sent_ms = None;
            }
            return self.end(answer.id, true);
        }
        let head = ReplyHead::of(answer);
        call.status = Some(head.status.filter(|_| !head.is_replayed()).unwrap_or(200));
        call.location = head
            .redirect_location()
            .and_then(|location| location.trim_start_matches('.').split('#').next())
            .map(str::to_owned);
        match answer.piece.as_ref().and_then(|chunk| chunk.end.as_deref()) {
            Some(end) => self.end(answer.id, error_of(end).is_some()),
            None if !head.has_body => self.end(answer.id, false),
            None => {}
        }
    }

    /// Follows the code's closing of a call, for example at its own timeout. `withdraw` keeps the call from being
    /// sent, and returns false if it is too late for that.
    pub fn close(&mut self, close: &Close, withdraw: impl FnOnce() -> bool) {
        if let Some(call) = self.open.get_mut(&close.id) {
            if call.is_in_flight() && !call.follows_redirect && withdraw() {
                call.sending.sent_ms = None;
            }
            let is_lost = close.is_aborted || call.status.is_none();
            self.end(close.id, is_lost);
        } else if close.is_aborted
            && let Some(position) = self.answered.iter().position(|(id, _)| *id == close.id)
            && let Some((_, call)) = self.answered.remove(position)
        {
            self.add_lost(call.sending);
        }
    }

    fn end(&mut self, id: u32, is_lost: bool) {
        let Some(mut call) = self.open.remove(&id) else {
            return;
        };
        let earlier = call.earlier.take();
        if call.sending.sent_ms.is_none() {
            // A late response needs a warning only once the code has tried again.
            if earlier.as_ref().is_some_and(|earlier| earlier.is_late) {
                self.add_hazard(Hazard::Unanswered, &call.sending.what);
            }
            return self.lost.extend(earlier);
        }
        if let Some(hazard) = call.hazard.take() {
            self.add_hazard(hazard, &call.sending.what);
        }
        // With these statuses, a gateway reports that it got no response either. The last two are Cloudflare's.
        if is_lost || matches!(call.status, Some(502 | 504 | 520 | 524)) {
            return self.add_lost(call.sending);
        }
        // These statuses say nothing about the earlier request.
        if earlier.is_some()
            && matches!(call.status, Some(401 | 403 | 408 | 409 | 425 | 429 | 500..))
        {
            return self.lost.extend(earlier);
        }
        if self.answered.len() == ANSWERED_MAX {
            self.answered.pop_front();
        }
        self.answered.push_back((id, call));
    }

    fn add_lost(&mut self, sending: Sending) {
        self.lost.push_back(sending);
        if self.lost.len() > LOST_MAX
            && let Some(oldest) = self.lost.pop_front().filter(|oldest| !oldest.is_late)
        {
            self.add_hazard(Hazard::Unanswered, &oldest.what);
        }
    }

    fn add_hazard(&mut self, hazard: Hazard, what: &str) {
        let entry = (hazard, what.to_owned());
        // One more than is shown, to tell that the list is incomplete.
        if self.hazards.len() <= Warnings::CRITICAL_MAX && !self.hazards.contains(&entry) {
            self.hazards.push(entry);
        }
    }

    /// Adds the warnings that are due if the code ends now. A later response can still settle a lost request.
    pub fn warn(&self, warnings: &Warnings) {
        let in_flight = self
            .open
            .values()
            .filter(|call| call.sending.sent_ms.is_some());
        let in_flight = in_flight.filter_map(|call| Some((call.hazard?, &call.sending.what)));
        let unanswered = self
            .lost
            .iter()
            .chain(self.open.values().filter_map(|call| call.earlier.as_ref()))
            .filter(|lost| !lost.is_late);
        let all = self
            .hazards
            .iter()
            .map(|(hazard, what)| (*hazard, what))
            .chain(in_flight)
            .chain(unanswered.map(|lost| (Hazard::Unanswered, &lost.what)));
        for (hazard, what) in all {
            warnings.add_critical(hazard.describe(what));
        }
    }
}

/// Returns the failure in a reply, or at the end of a body.
fn error_of(json: &str) -> Option<Value> {
    if !json.starts_with(r#"{"error""#) {
        return None;
    }
    let mut reply: Value = serde_json::from_str(json).ok()?;
    Some(reply.get_mut("error")?.take()).filter(|error| error["code"].is_string())
}
