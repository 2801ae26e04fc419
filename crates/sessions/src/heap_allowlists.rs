//! The allowlists that heaps carry, so that no route to a restricted session's data lifts its restrictions.
//!
//! A commit stores the lists of its session, or those of the heap that it started from. The lists of a request or a task
//! apply only to its own code, and are not stored.

use base::erased::boxed;
use base::names::Name;
use cluster::proto::command::Kind;
use cluster::proto::{CommitRecord, RestrictHeap, Restrictions};
use cluster::state::Feature;
use common::caller::Caller;

use crate::allowlists::Allowlists;
use crate::{Error, HeapId, Inner, SessionId, Sessions};

/// Number of a name's latest reflog entries that are searched for a deletion.
const REFLOG_ENTRIES_MAX: usize = 100;

impl Inner {
    /// Returns the lists of a commit. One from before level 14 has none of its own, and has those of its session.
    pub(crate) async fn allowlists_of_commit(
        &self,
        commit: &CommitRecord,
    ) -> Result<Allowlists, Error> {
        if let Some(stored) = &commit.restrictions {
            return Ok(Restrictions::clone(stored).into());
        }
        if commit.session_id.is_empty() || commit.own_template_bytes().is_some() {
            return Ok(Allowlists::default());
        }
        let session = self.cluster.state().session(&commit.session_id).await?;
        let restrictions = session.map(|session| session.initial_restrictions());
        Ok(restrictions.unwrap_or_default().into())
    }

    /// Returns a session's lists. A deleted session has none.
    pub(crate) async fn allowlists_of_session(&self, id: SessionId) -> Result<Allowlists, Error> {
        let session = self.cluster.state().session(&id.0).await?;
        let restrictions = session.map(|session| session.restrictions());
        Ok(restrictions.unwrap_or_default().into())
    }

    /// Returns what a commit stores of its lists: nothing if there are none, or if a member could not apply them.
    pub(crate) fn storable(&self, allowlists: Allowlists) -> Option<Restrictions> {
        let state = self.cluster.state();
        (!allowlists.is_empty() && state.all_members_support(Feature::HeapAllowlists))
            .then(|| allowlists.into())
    }
}

impl Sessions {
    /// Returns the lists of the code that starts from `heap`.
    ///
    /// # Errors
    /// Fails if the heap does not exist, or the state cannot be read.
    #[boxed]
    pub async fn allowlists_at(&self, heap: Option<HeapId>) -> Result<Allowlists, Error> {
        let Some(heap) = heap else {
            return Ok(Allowlists::default());
        };
        let state = self.inner.cluster.state();
        let mut commit = state.commit(&heap.0).await?;
        if commit.is_none() {
            // Another node may have just committed the heap.
            self.refresh().await?;
            commit = state.commit(&heap.0).await?;
        }
        let commit = commit.ok_or(Error::HeapNotFound { heap })?;
        self.inner.allowlists_of_commit(&commit).await
    }

    /// Like [`Self::allowlists_at`], but a missing heap allows nothing. Its run fails later, unless it is a retry whose
    /// response is stored.
    pub(crate) async fn allowlists_for_run(
        &self,
        heap: Option<HeapId>,
    ) -> Result<Allowlists, Error> {
        match self.allowlists_at(heap).await {
            Err(Error::HeapNotFound { .. }) => Ok(Allowlists::of(Some(Vec::new()), None)),
            allowlists => allowlists,
        }
    }

    /// Returns the lists of the session `name` that was deleted at `heap`.
    pub(crate) async fn allowlists_of_deleted(
        &self,
        name: &Name,
        heap: HeapId,
    ) -> Result<Allowlists, Error> {
        let state = self.inner.cluster.state();
        let reflog = state.left_heaps_before(name, None, REFLOG_ENTRIES_MAX);
        let mut entries = reflog.await?.rows.into_iter().map(|(_, entry)| entry);
        let entry = entries.find(|entry| entry.heap_id == heap.0 && entry.restrictions.is_some());
        let restrictions = entry.and_then(|entry| entry.restrictions);
        Ok(restrictions.unwrap_or_default().into())
    }

    /// Stores the lists of `original` with `heap`, which is a replay of it, or the same heap before it becomes a template.
    ///
    /// # Errors
    /// Fails if a heap does not exist, or the write fails.
    #[boxed]
    pub async fn copy_allowlists(
        &self,
        caller: &Caller,
        original: HeapId,
        heap: HeapId,
    ) -> Result<(), Error> {
        let allowlists = self.allowlists_at(Some(original)).await?;
        if allowlists.is_empty() {
            return Ok(());
        }
        let own = self.allowlists_at(Some(heap)).await?;
        let Some(restrictions) = self.inner.storable(own.and(allowlists)) else {
            return Ok(());
        };
        let command = Kind::RestrictHeap(RestrictHeap {
            heap_id: heap.0.to_vec(),
            restrictions: Some(restrictions),
        });
        let (name, deadline) = (caller.name(""), caller.deadline());
        let written = self.write(caller, command, &name, Some(heap), deadline);
        written.await.map(drop)
    }

    /// Checks that a request may create the missing session `name` without being asked to.
    ///
    /// # Errors
    /// [`Error::NameClosed`] if the name's last session had allowlists.
    #[boxed]
    pub async fn require_open_name(&self, name: &Name) -> Result<(), Error> {
        if self.inner.cluster.state().is_name_closed(name).await? {
            let name = name.plain().to_owned();
            return Err(Error::NameClosed { name });
        }
        Ok(())
    }
}
