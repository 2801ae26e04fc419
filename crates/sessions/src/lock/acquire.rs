//! Creates the lock for a run in a session, in a heap or in private state.

use base::names::Name;
use common::caller::Owner;
use sha2::{Digest as _, Sha256};

use super::{Kind, SessionLock};
use crate::history::create::allowlists_of;
use crate::warm::SlotState;
use crate::{Error, HeapId, SessionId, Sessions, Target, TemplateHeap};

impl Sessions {
    /// Returns a lock for a durable program with private state, starting at its last step or from an empty heap.
    /// `session` is the one in which the program started.
    ///
    /// # Errors
    /// Fails if this node first has to agree with the cluster on its engine, and cannot.
    pub async fn program_lock(
        &self,
        heap: Option<HeapId>,
        session: Option<SessionId>,
    ) -> Result<SessionLock, Error> {
        let mut allowlists = self.allowlists_for_run(heap).await?;
        // A step from before level 14 has no lists.
        if let Some(session) = session.filter(|_| allowlists.is_empty()) {
            allowlists = self.inner.allowlists_of_session(session).await?;
        }
        let engine = match heap {
            None => self.current_engine().await?.0.to_vec(),
            Some(_) => Vec::new(),
        };
        let state = SlotState {
            heap,
            engine,
            ..SlotState::default()
        };
        Ok(SessionLock {
            sessions: self.clone(),
            kind: Kind::Private(Box::new(state)),
            allowlists,
        })
    }

    /// Returns a lock for the run that builds a template, from `base` or from an empty heap in this node's engine.
    pub async fn setup_lock(&self, base: Option<TemplateHeap>) -> Result<SessionLock, Error> {
        let allowlists = self.allowlists_at(base.map(|base| base.heap)).await?;
        let engines = &self.inner.engines;
        let engine = match base {
            Some(base) => base.engine,
            None => self.current_engine().await?,
        };
        let accepted = engines.require_accepts_sessions(engine).await;
        accepted.map_err(|error| Error::engine(engine, error))?;
        let state = SlotState {
            engine: engine.0.to_vec(),
            heap: base.map(|base| base.heap),
            is_template_setup: true,
            ..SlotState::default()
        };
        Ok(SessionLock {
            sessions: self.clone(),
            kind: Kind::Private(Box::new(state)),
            allowlists,
        })
    }

    /// Replaces a caller's idempotency key by its hash if it starts with the id of the session's agent. The state
    /// machine reserves such keys for that agent's tool calls.
    pub async fn escape_reserved_key(
        &self,
        target: &Target,
        key: &mut String,
    ) -> Result<(), Error> {
        if let Target::Session(name) = target
            && let Some(record) = self.inner.find(name).await?
            && !record.agent.is_empty()
            && key.starts_with(&record.agent)
        {
            let hash = Sha256::digest(key.as_bytes()).to_vec();
            *key = format!("escaped:{}", common::util::hex::encode(&hash));
        }
        Ok(())
    }

    /// Returns a lock for a lookup-only run, if the session has a commit with this key. The session is not claimed.
    pub async fn lookup_lock(
        &self,
        name: &Name,
        principal: &str,
        key: &str,
    ) -> Result<Option<SessionLock>, Error> {
        let Some(record) = self.inner.find(name).await? else {
            return Ok(None);
        };
        let state = self.inner.cluster.state();
        if state
            .idempotency(principal, name.owner(), &record.id, key)
            .await?
            .is_none()
        {
            return Ok(None);
        }
        let id = SessionId::of(&record)?;
        let owner = Owner::of_record(name.owner());
        Ok(Some(SessionLock {
            sessions: self.clone(),
            kind: Kind::Session {
                id,
                name: name.plain().to_owned(),
                slot: self.inner.warm.enter(id, &owner, false)?,
                concerns_move: false,
            },
            allowlists: allowlists_of(&record),
        }))
    }

    /// Joins the target's run queue. Runs execute in the order of these calls. Task runs bypass the queue limit,
    /// because a session has only one of them at a time.
    ///
    /// # Errors
    /// Fails if the queue is full, the session is not found here, an agent holds it, or this node is isolated.
    pub async fn enter(
        &self,
        target: &Target,
        expected_id: Option<&str>,
        idempotency_key: &str,
        task: Option<&str>,
    ) -> Result<SessionLock, Error> {
        let (kind, allowlists) = match target {
            Target::Heap(heap) => (
                Kind::Heap(*heap),
                self.allowlists_for_run(Some(*heap)).await?,
            ),
            Target::Session(_) if self.is_isolated() => return Err(Error::Isolated),
            Target::Session(name) => {
                self.refuse_chat_name(name)?;
                let mut record = self.inner.find(name).await?.ok_or(Error::Moved)?;
                // This node may not have seen the agent start or stop yet.
                if !record.accepts_run(idempotency_key, task) {
                    Box::pin(self.refresh()).await?;
                    record = self.inner.find(name).await?.ok_or(Error::Moved)?;
                    if !record.accepts_run(idempotency_key, task) {
                        return Err(Error::HeldByAgent);
                    }
                }
                // The lock and the commit use this id, so a later deletion cannot redirect the run. After `Moved`,
                // routing finds out whether the session was replaced or this node lags.
                if expected_id.is_some_and(|id| common::util::hex::encode(&record.id) != id) {
                    return Err(Error::Moved);
                }
                // A run that is accepted without waiting could no longer follow its session.
                if !self.inner.is_own(&record)
                    || self
                        .inner
                        .foreign_architecture(&record.engine_id)
                        .await?
                        .is_some()
                {
                    return Err(Error::Moved);
                }
                let id = SessionId::of(&record)?;
                let kind = Kind::Session {
                    id,
                    name: name.plain().to_owned(),
                    slot: self.inner.warm.enter(
                        id,
                        &Owner::of_record(name.owner()),
                        task.is_some(),
                    )?,
                    concerns_move: self.concerns_move(&record),
                };
                (kind, allowlists_of(&record))
            }
        };
        Ok(SessionLock {
            sessions: self.clone(),
            kind,
            allowlists,
        })
    }
}
