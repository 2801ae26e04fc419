//! What a node must know before it hands a run over, and what it must remember afterwards.
//!
//! The idempotency key of a run without a session is known only to the node that runs it, until it has a marker. The
//! node that hands such a run over therefore stores a *redirect*, which sends retries the same way.

use std::collections::{HashMap, VecDeque};
use std::sync::{MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use common::caller::Owner;
use sessions::{Scope, SessionId};

use super::admission::ExpectedRun;
use super::key::Key;
use super::runs::Runs;

/// The node incarnation that received a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Destination {
    pub node: u64,
    pub incarnation: u64,
}

/// The redirects, bounded by count and age like the executions in the registry.
#[derive(Default)]
pub(super) struct Redirects {
    by_key: HashMap<Key, Redirect>,
    by_expiry: VecDeque<(Instant, Key)>,
}

struct Redirect {
    destination: Destination,
    expires: Instant,
    /// The number of requests that were sent to the destination and may have run there.
    requests: u64,
}

impl Redirects {
    pub fn contains(&self, key: &Key) -> bool {
        self.by_key.contains_key(key)
    }

    pub(crate) fn remove_owner(&mut self, owner: &Owner) {
        self.by_key.retain(|key, _| key.owner != *owner);
        self.by_expiry.retain(|(_, key)| key.owner != *owner);
    }

    fn follow(&mut self, key: &Key) -> Option<Destination> {
        let redirect = self.by_key.get_mut(key)?;
        redirect.requests += 1;
        Some(redirect.destination)
    }

    fn insert(&mut self, key: &Key, destination: Destination, expires: Instant) -> Destination {
        if let Some(earlier) = self.follow(key) {
            return earlier;
        }
        let redirect = Redirect {
            destination,
            expires,
            requests: 1,
        };
        self.by_key.insert(key.clone(), redirect);
        self.by_expiry.push_back((expires, key.clone()));
        destination
    }

    fn withdraw(&mut self, key: &Key) -> bool {
        if let Some(redirect) = self.by_key.get_mut(key)
            && redirect.requests > 1
        {
            redirect.requests -= 1;
            return false;
        }
        self.by_key.remove(key);
        true
    }

    fn evict(&mut self, now: Instant, count_max: usize) {
        while let Some((expires, key)) = self.by_expiry.front()
            && (*expires <= now || self.by_expiry.len() > count_max)
        {
            // A withdrawn key may have a newer redirect by now.
            if self
                .by_key
                .get(key)
                .is_some_and(|redirect| redirect.expires == *expires)
            {
                self.by_key.remove(key);
            }
            self.by_expiry.pop_front();
        }
    }
}

impl Runs {
    /// Counts a run toward this node's load before its admission.
    pub(crate) fn expect_run(&self, owner: &Owner) -> ExpectedRun {
        self.inner.admission.expect_run(owner)
    }

    /// Whether this node is refusing the owner's runs for their expected wait.
    pub(crate) fn is_overloaded(&self, owner: &Owner) -> bool {
        self.inner.admission.load(owner) == base::overload::Load::Overloaded
    }

    /// Fails if this node is refusing the owner's runs for overload. It spares a costly request its preparation.
    ///
    /// # Errors
    /// A run would wait too long.
    pub fn check_overload(&self, owner: &Owner) -> Result<(), super::Error> {
        self.inner.admission.check_overload(owner)
    }

    /// How many more concurrent runs the owner's quota allows, or `None` if it sets no limit.
    pub(crate) fn runs_left(&self, owner: &Owner) -> Option<u64> {
        let quotas = &self.inner.quotas;
        Some(
            quotas
                .of(owner)
                .runs?
                .saturating_sub(quotas.usage(owner).runs),
        )
    }

    /// Whether the session has state on this node that a move would lose.
    pub(crate) fn is_pinned(&self, session: &SessionId) -> bool {
        self.inner
            .registry
            .has_uncommitted_key(Scope::Session(*session))
            || self.features_pin(session)
    }

    /// Whether an execution on this node has the key.
    pub(crate) fn has_key(&self, key: &Key) -> bool {
        self.inner.registry.unless_known(key, || ()).is_none()
    }

    pub(super) fn redirects(&self) -> MutexGuard<'_, Redirects> {
        let mut redirects = self
            .inner
            .redirects
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        redirects.evict(Instant::now(), self.inner.config.executions_max);
        redirects
    }

    /// Returns the destination of an earlier request with this key, and counts the caller's request as sent there.
    pub(crate) fn follow_redirect(&self, key: &Key) -> Option<Destination> {
        self.redirects().follow(key)
    }

    /// Stores a redirect. If a concurrent request with the key was first, returns its destination, or `None` if it runs
    /// on this node.
    pub(crate) fn redirect(&self, key: &Key, destination: Destination) -> Option<Destination> {
        let config = &self.inner.config;
        // A key's lifetime starts when its run ends.
        let ttl = Duration::from_secs(config.idempotency_ttl_secs)
            + Duration::from_millis(config.limits.timeout_ms.max);
        let insert = || {
            self.redirects()
                .insert(key, destination, Instant::now() + ttl)
        };
        self.inner.registry.unless_known(key, insert)
    }

    /// Records that the destination did not admit one request. Returns whether the key may now run elsewhere.
    pub(crate) fn withdraw_redirect(&self, key: &Key) -> bool {
        self.redirects().withdraw(key)
    }

    /// Removes the redirect to an incarnation that has ended.
    pub(crate) fn remove_redirect(&self, key: &Key) {
        self.redirects().by_key.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use common::caller::Principal;

    use super::*;

    fn key(text: &str) -> Key {
        Key {
            principal: Principal::of_record(""),
            owner: Owner::default(),
            scope: None,
            key: text.into(),
        }
    }

    fn node(node: u64) -> Destination {
        Destination {
            node,
            incarnation: 1,
        }
    }

    #[test]
    fn redirect_lasts_while_any_request_may_have_run() {
        let mut redirects = Redirects::default();
        let expires = Instant::now();
        assert_eq!(redirects.insert(&key("a"), node(2), expires), node(2));
        assert_eq!(redirects.insert(&key("a"), node(3), expires), node(2));
        assert!(!redirects.withdraw(&key("a")));
        assert!(redirects.withdraw(&key("a")));
        assert_eq!(redirects.follow(&key("a")), None);
    }

    #[test]
    fn redirects_are_bounded_by_age_and_count() {
        let mut redirects = Redirects::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        redirects.insert(&key("a"), node(2), at(1));
        redirects.withdraw(&key("a"));
        redirects.insert(&key("a"), node(3), at(2));
        redirects.insert(&key("b"), node(3), at(3));
        redirects.evict(at(1), 10);
        assert_eq!(redirects.follow(&key("a")), Some(node(3)));
        redirects.evict(at(1), 1);
        assert!(!redirects.contains(&key("a")) && redirects.contains(&key("b")));
        redirects.evict(at(3), 1);
        assert!(!redirects.contains(&key("b")));
    }
}
