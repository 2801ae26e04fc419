//! Tracks whether other owners have recently submitted runs.

use std::time::{Duration, Instant};

use common::caller::Owner;

/// The two most recently active owners. That is enough to tell, for any owner, whether another one was active.
#[derive(Default)]
pub(super) struct RecentOwners {
    last: Option<(Owner, Instant)>,
    before: Option<(Owner, Instant)>,
}

impl RecentOwners {
    pub fn note(&mut self, owner: &Owner, now: Instant) {
        match &mut self.last {
            Some((last, at)) if last == owner => *at = now,
            _ => self.before = self.last.replace((owner.clone(), now)),
        }
    }

    /// Whether any other owner was active within this duration.
    pub fn others_active(&self, owner: &Owner, now: Instant, within: Duration) -> bool {
        let seen = [&self.last, &self.before].into_iter().flatten();
        let mut others = seen.filter(|(seen, _)| seen != owner);
        others.any(|(_, at)| now.saturating_duration_since(*at) < within)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_other_recent_owners() {
        const WITHIN: Duration = Duration::from_secs(5);
        let start = Instant::now();
        let (a, b) = (Owner::of_record("a"), Owner::default());
        let mut recent_owners = RecentOwners::default();
        recent_owners.note(&a, start);
        assert!(
            !recent_owners.others_active(&a, start, WITHIN)
                && recent_owners.others_active(&b, start, WITHIN)
        );
        recent_owners.note(&b, start);
        recent_owners.note(&a, start + WITHIN / 2);
        recent_owners.note(&a, start + WITHIN / 2);
        assert!(recent_owners.others_active(&a, start + WITHIN / 2, WITHIN));
        assert!(!recent_owners.others_active(&a, start + WITHIN, WITHIN));
        assert!(recent_owners.others_active(&b, start + WITHIN, WITHIN));
    }
}
