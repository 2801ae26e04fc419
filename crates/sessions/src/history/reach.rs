//! Access control for heaps: a heap is accessible to its creator and to any owner whose session, reflog, tag, task
//! or usable template has it in its history.

use std::collections::HashSet;

use base::names::Name;
use cluster::state::{PAGE_ROWS_MAX, StateReader};
use common::caller::Owner;
use stored_data::internal_error::RecordKey;

use crate::{Error, HeapId, Sessions};

/// Maximum number of heaps visited per search. A search only happens if the caller knows another owner's heap id.
const STEPS_MAX: usize = 100_000;
/// Maximum number of heaps examined for one id prefix.
const PREFIX_MATCHES_MAX: usize = 256;

impl Sessions {
    /// Checks that `owner` may access `heap`.
    ///
    /// # Errors
    /// Fails if the heap does not exist or belongs to other owners. The two cases are deliberately indistinguishable.
    pub async fn require_heap_access(&self, owner: &Owner, heap: HeapId) -> Result<(), Error> {
        match owner.is_admin() {
            true => Ok(()),
            // Boxed because this future is large and is embedded in many others.
            false => Box::pin(self.search(owner, heap)).await,
        }
    }

    async fn search(&self, owner: &Owner, heap: HeapId) -> Result<(), Error> {
        if self.is_accessible(owner, heap).await? {
            return Ok(());
        }
        // Another node may have just committed the heap.
        self.refresh().await?;
        match self.is_accessible(owner, heap).await? {
            true => Ok(()),
            false => Err(Error::HeapNotFound { heap }),
        }
    }

    /// Returns up to two heaps with ids between `first` and `last` that `owner` may access.
    pub(crate) async fn accessible_between(
        &self,
        owner: &Owner,
        (first, last): (&[u8; 32], &[u8; 32]),
    ) -> Result<Vec<HeapId>, Error> {
        let limit = match owner.is_admin() {
            true => 2,
            false => PREFIX_MATCHES_MAX,
        };
        let found = self.inner.cluster.state().heaps(first, last, limit).await?;
        let mut own = Vec::new();
        for heap in found {
            let heap = HeapId(RecordKey::Commit(&heap).id("heap_id", &heap)?);
            if owner.is_admin() || self.is_accessible(owner, heap).await? {
                own.push(heap);
            }
            if own.len() == 2 {
                break;
            }
        }
        Ok(own)
    }

    async fn is_accessible(&self, owner: &Owner, heap: HeapId) -> Result<bool, Error> {
        let state = self.inner.cluster.state();
        let Some(commit) = state.commit(&heap.0).await? else {
            return Ok(false);
        };
        if commit.owner == owner.record() && !self.may_be_of_chat(owner, &commit).await? {
            return Ok(true);
        }
        // Another owner created the heap, but a session, tag or task that leads to it may have been transferred.
        let mut search = Search {
            state,
            heap: &heap.0,
            number: commit.number,
            seen: HashSet::new(),
        };
        Ok(search.search_owner(owner).await? || search.search_reflogs(owner).await?)
    }
}

/// A search for a heap in the histories of an owner's sessions, reflogs, tags and tasks.
struct Search<'a> {
    state: &'a StateReader,
    heap: &'a [u8],
    /// The heap's commit number. A heap with a lower number cannot descend from it.
    number: u64,
    seen: HashSet<Vec<u8>>,
}

impl Search<'_> {
    async fn search_owner(&mut self, owner: &Owner) -> Result<bool, Error> {
        let state = self.state;
        let templates = state.templates();
        for template in templates.usable_by(owner.record()) {
            if self.is_in_history_of(template.heap_id.clone()).await? {
                return Ok(true);
            }
        }
        let prefix = Name::new(owner.record(), "");
        let mut after = None;
        loop {
            let page = state.sessions(&prefix, after.as_ref(), PAGE_ROWS_MAX);
            let page = page.await?;
            after = page.rows.last().map(|last| Name::from_stored(&last.name));
            for session in page.rows {
                if self.is_in_history_of(session.heap_id).await? {
                    return Ok(true);
                }
            }
            if !page.more {
                break;
            }
        }
        let mut after = None;
        loop {
            let page = state.tags(&prefix, after.as_ref(), PAGE_ROWS_MAX).await?;
            after = page.rows.last().map(|last| Name::from_stored(&last.name));
            for tag in page.rows {
                if self.is_in_history_of(tag.heap_id).await? {
                    return Ok(true);
                }
            }
            if !page.more {
                break;
            }
        }
        let mut after: Option<(u64, String)> = None;
        loop {
            let from = after
                .as_ref()
                .map(|(created_ms, id)| (*created_ms, &id[..]));
            let page = state.newest_tasks_of(owner.record(), from, PAGE_ROWS_MAX);
            let page = page.await?;
            after = page
                .rows
                .last()
                .map(|last| (last.created_ms, last.id.clone()));
            for task in page.rows {
                let step = task
                    .program
                    .map(|program| program.heap_id)
                    .unwrap_or_default();
                if self.is_in_history_of(step).await?
                    || self.is_in_history_of(task.heap_id).await?
                    || self.is_in_history_of(task.parent_heap).await?
                {
                    return Ok(true);
                }
            }
            if !page.more {
                return Ok(false);
            }
        }
    }

    /// Searches the former heads of the owner's sessions, which undoing a reset or deletion needs.
    async fn search_reflogs(&mut self, owner: &Owner) -> Result<bool, Error> {
        let heads = self.state.reflog_heaps(owner.record(), STEPS_MAX).await?;
        for head in heads {
            if self.is_in_history_of(head).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the target heap is `from` or one of its ancestors.
    async fn is_in_history_of(&mut self, mut from: Vec<u8>) -> Result<bool, Error> {
        while !from.is_empty() && self.seen.len() < STEPS_MAX {
            if from == self.heap {
                return Ok(true);
            }
            let Some(commit) = self.state.commit(&from).await? else {
                return Ok(false);
            };
            if commit.number <= self.number || !self.seen.insert(from) {
                return Ok(false);
            }
            from = commit.parent;
        }
        Ok(false)
    }
}
