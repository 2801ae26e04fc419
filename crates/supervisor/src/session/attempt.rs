//! A finished session run, before it is committed or aborted.

use std::sync::Arc;

use bytes::Bytes;
use process_image::capture::{CachedPages, CatchUp};
use process_image::{Delta, StateId};

use super::process_group::GroupGuard;
use super::{CommitRefusal, DelayedTeardown, DueCollection, Session, SessionProcess};
use crate::FinishedRun;

/// A finished run that has been neither committed nor aborted. Dropping it aborts it.
pub struct Attempt<'a> {
    pub(super) session: &'a mut Session,
    pub(super) ended: FinishedRun,
    pub(super) successor: Result<Successor, CommitRefusal>,
}

/// A committable run that no longer borrows its session.
pub struct DetachedAttempt {
    ended: FinishedRun,
    successor: Successor,
}

/// The session's next process and state, if the run is committed.
pub struct Successor {
    /// The process's own group, if it was forked from a shared process.
    pub group: Option<GroupGuard>,
    pub parked: Arc<SessionProcess>,
    /// The process's known pages, which a spare or an outdated parent needs even if the cache evicts them meanwhile.
    pub known: Arc<CachedPages>,
    /// The pages that turn the previous process into a spare, if it can be one.
    pub catch_up: Option<CatchUp>,
    /// Whether the process can run the next slice of a durable program itself.
    pub can_continue: bool,
    pub(super) due_collection: Option<Box<DueCollection>>,
    /// The decoded delta. Present only when states are verified.
    pub delta: Option<Delta>,
    pub encoded: Bytes,
    pub sha256: [u8; 32],
}

impl Attempt<'_> {
    /// How the run ended.
    pub fn ended(&self) -> &FinishedRun {
        &self.ended
    }

    /// The run's delta, if the run can be committed and states are verified.
    pub fn delta(&self) -> Option<&Delta> {
        self.successor.as_ref().ok()?.delta.as_ref()
    }

    /// The encoded delta and its SHA-256.
    ///
    /// # Errors
    /// The run did not finish, exceeded a state limit, or could not be captured.
    pub fn encoded(&self) -> Result<(&Bytes, [u8; 32]), &CommitRefusal> {
        self.successor
            .as_ref()
            .map(|successor| (&successor.encoded, successor.sha256))
    }

    /// Commits the run: its process becomes the session, with the state id `state`.
    ///
    /// # Errors
    /// The run did not finish, exceeded a state limit, or could not be captured. The session is unchanged.
    pub fn commit(self, state: StateId) -> Result<FinishedRun, CommitRefusal> {
        self.switch(state, false)
    }

    /// Like [`Self::commit`], for a step of a durable program. Until its next commit, the session may be unable to save
    /// its state or to discard a run. It then reports that its process is gone, and must be reopened from the step.
    ///
    /// # Errors
    /// The same as for [`Self::commit`].
    pub fn commit_step(self, state: StateId) -> Result<FinishedRun, CommitRefusal> {
        self.switch(state, true)
    }

    /// Ends a run whose delta was stored as a branch. The session keeps its state.
    pub fn branch(self) {
        if let Ok(successor) = self.successor {
            self.session.teardown = Some(DelayedTeardown::new(successor.parked));
        }
        self.session.prepare();
    }

    fn switch(self, state: StateId, is_step: bool) -> Result<FinishedRun, CommitRefusal> {
        let Attempt {
            session,
            ended,
            successor,
        } = self;
        let successor = successor?;
        let before = std::mem::replace(&mut session.parked, successor.parked);
        session.next = session.undecided.take();
        let continued = match is_step && successor.can_continue {
            true => session.continue_in_place(before, &successor.known),
            false => Err(before),
        };
        if let Some(group) = successor.group {
            group.keep();
            session.shared_forks = None;
        } else if let Err(before) = continued {
            session.reuse_or_retire(before, successor.catch_up, successor.known);
        }
        session.state = state;
        session.has_collection_failed &= successor.due_collection.is_some();
        session.due_collection = successor.due_collection;
        session.overhead.record_run(&session.parked.backing);
        if session.parked.backing.mapped.is_empty() {
            session.file = None;
        }
        if let (Some(shadow), Some(delta)) = (&mut session.shadow, &successor.delta) {
            Arc::make_mut(shadow).apply(delta);
        }
        Ok(ended)
    }

    /// Ends the borrow of the session, so that the caller can move both together. Aborts a run that is not committable.
    ///
    /// # Errors
    /// The run cannot be committed. The error holds its outcome and the reason.
    pub fn detach(self) -> Result<DetachedAttempt, Box<(FinishedRun, CommitRefusal)>> {
        match self.successor {
            Ok(successor) => Ok(DetachedAttempt {
                ended: self.ended,
                successor,
            }),
            Err(refused) => Err(Box::new((self.ended, refused))),
        }
    }

    /// Aborts the run and leaves the session unchanged.
    pub fn abort(self) -> FinishedRun {
        let Attempt {
            session,
            ended,
            successor,
        } = self;
        drop(successor);
        session.prepare();
        ended
    }
}

impl DetachedAttempt {
    /// How the run ended.
    pub fn ended(&self) -> &FinishedRun {
        &self.ended
    }

    /// Reattaches the run to its session. Nothing else may have run in the session since it was detached.
    pub fn attach(self, session: &mut Session) -> Attempt<'_> {
        Attempt {
            session,
            ended: self.ended,
            successor: Ok(self.successor),
        }
    }
}
