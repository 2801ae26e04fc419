//! Sets of contributors. They hold digests instead of names, because every commit stores a whole set.

use sha2::{Digest as _, Sha256};

use crate::proto::{CommitRecord, Contributors, TaskRecord};

/// Maximum size of a set. A larger one includes everyone, so that no contributor is ever forgotten.
const CONTRIBUTORS_MAX: usize = 1024;

fn digest(principal: &str) -> u64 {
    let hash: [u8; 32] = Sha256::digest(principal).into();
    u64::from_be_bytes(std::array::from_fn(|index| hash[index]))
}

impl Contributors {
    /// The set of one principal.
    pub fn of(principal: &str) -> Self {
        let mut contributors = Self::default();
        contributors.add(principal);
        contributors
    }

    /// The contributors in a task's record. `earlier_heap` is its latest step.
    pub fn of_task(task: &TaskRecord) -> Self {
        let mut contributors = Self::of(&task.principal);
        contributors.include(task.contributors.as_ref());
        if let Some(program) = &task.program {
            contributors.earlier_heap.clone_from(&program.heap_id);
        }
        contributors
    }

    /// Whether the set includes a principal. It never includes the anonymous one, which all callers share.
    pub fn contains(&self, principal: &str) -> bool {
        !principal.is_empty() && (self.overflowed || self.digests.contains(&digest(principal)))
    }

    /// Whether the set includes no principal.
    pub fn is_empty(&self) -> bool {
        self.digests.is_empty() && !self.overflowed
    }

    /// Adds a principal.
    pub fn add(&mut self, principal: &str) {
        if !principal.is_empty() {
            self.insert(digest(principal));
        }
    }

    /// Adds the principals of another set, and ignores its `earlier_heap`.
    pub fn include(&mut self, other: Option<&Self>) {
        let Some(other) = other else { return };
        self.overflowed |= other.overflowed;
        for digest in &other.digests {
            self.insert(*digest);
        }
    }

    /// Adds the contributors of the commit of `earlier_heap`, and moves `earlier_heap` to the next ancestor that is not
    /// included. A missing commit ends the history.
    pub fn include_earlier(&mut self, commit: Option<CommitRecord>) {
        let commit = commit.unwrap_or_default();
        self.add(&commit.principal);
        self.include(commit.contributors.as_ref());
        self.earlier_heap = match commit.contributors {
            Some(recorded) => recorded.earlier_heap,
            None => commit.parent,
        };
    }

    fn insert(&mut self, digest: u64) {
        match self.digests.binary_search(&digest) {
            Ok(_) => {}
            Err(_) if self.digests.len() >= CONTRIBUTORS_MAX => self.overflowed = true,
            Err(position) => self.digests.insert(position, digest),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overflowed_set_includes_everyone() {
        let mut set = Contributors::default();
        for number in (0..CONTRIBUTORS_MAX).chain(0..10) {
            set.add(&number.to_string());
        }
        assert!(set.contains("7") && !set.contains("late"));
        set.add("late");
        let mut copy = Contributors::default();
        copy.include(Some(&set));
        assert!(copy.contains("late") && !copy.contains(""));
        assert_eq!(copy.digests.len(), CONTRIBUTORS_MAX);
    }
}
