//! Resets, renames, transfers and deletes sessions.

use std::time::Instant;

use base::erased::boxed;
use base::names::Name;
use cluster::proto::command::Kind;
use cluster::proto::hand_over::What;
use cluster::proto::reply::Outcome;
use cluster::proto::{DeleteSession, HandOver, MoveSession, Reason, RenameSession, SessionRecord};
use common::caller::{Caller, Owner};
use stored_data::proposal::{Proposal, prepare_deletion};
use supervisor::EngineId;

use super::create::allowlists_of;
use crate::ownership::check_name;
use crate::{Error, HeapId, Point, SessionInfo, Sessions};

const NARROWED_WARNING: &str = "the session has gained the heap's `allow_net` and `allow_tools`, and keeps them after any later \
                                reset; to work without them, create another session from its previous heap";

impl Sessions {
    /// Moves a session to a point in its history or to any other heap, and switches it to that heap's engine. A run
    /// in progress is discarded. The session keeps its allowlists, and gains those of the heap.
    ///
    /// # Errors
    /// Fails if the session or point does not exist, the head is not `if_heap`, a task waits in the session, or the
    /// write fails.
    #[boxed]
    pub async fn reset(
        &self,
        caller: &Caller,
        name: &str,
        point: Point,
        if_heap: Option<HeapId>,
    ) -> Result<SessionInfo, Error> {
        let (name, deadline) = (caller.name(name), caller.deadline());
        let record = self.record(caller, name.plain()).await?;
        let heap = self.heap_at(caller, &record, point).await?;
        // Undoing must fail if another run is committed after the runs were counted.
        let if_heap = match point {
            Point::Back(_) => if_heap.or(HeapId::head_of(&record)?),
            _ => if_heap,
        };
        self.require_may_move(&record, heap).await?;
        if !record.agent.is_empty() {
            self.require_since_refresh(&record.agent, heap).await?;
        }
        let mut engine_id = match heap {
            Some(heap) => self.commit_at(heap).await?.engine_id,
            None => Vec::new(),
        };
        // The state machine treats a command that names an engine as a move to it.
        if engine_id == record.engine_id {
            engine_id.clear();
        }
        if !engine_id.is_empty() {
            self.require_may_enter_engine(&record, &engine_id).await?;
        }
        let own = allowlists_of(&record);
        let narrowed = own.clone().and(self.allowlists_at(heap).await?);
        let is_narrowed = narrowed != own;
        let reset = Kind::MoveSession(MoveSession {
            restrictions: is_narrowed.then(|| narrowed.into()),
            spares_waiting_tasks: self.guards_waiting_tasks(),
            session_id: record.id,
            heap_id: HeapId::to_record(heap),
            if_heap: if_heap.map(|heap| heap.0.to_vec()),
            engine_id,
            keeps_left: true,
            notice: String::new(),
        });
        let index = self.write(caller, reset, &name, heap, deadline).await?;
        let mut info = self.info_after_write(&name, Some(index), deadline).await?;
        if is_narrowed {
            info.warnings.push(NARROWED_WARNING.to_owned());
        }
        Ok(info)
    }

    /// Moves a session to `heap` of `engine`, or to its base image, unless the head has changed since `record` was read.
    /// `notice` is a warning for its next run, or empty.
    pub async fn switch_engine(
        &self,
        caller: &Caller,
        record: SessionRecord,
        engine: EngineId,
        heap: Option<HeapId>,
        notice: String,
    ) -> Result<(), Error> {
        self.require_allowed_engine(&engine.0).await?;
        self.require_may_move(&record, heap).await?;
        let name = Name::from_stored(&record.name);
        let command = Kind::MoveSession(MoveSession {
            session_id: record.id,
            heap_id: HeapId::to_record(heap),
            if_heap: Some(record.heap_id),
            engine_id: engine.0.to_vec(),
            keeps_left: true,
            notice,
            restrictions: None,
            spares_waiting_tasks: self.guards_waiting_tasks(),
        });
        self.write(caller, command, &name, heap, caller.deadline())
            .await
            .map(drop)
    }

    async fn require_since_refresh(&self, agent: &str, heap: Option<HeapId>) -> Result<(), Error> {
        let agent = self.inner.cluster.state().agent(agent).await?;
        let agent = agent.filter(|agent| agent.base_heap != agent.history_heap);
        let Some(base) = agent.and_then(|agent| HeapId::from_bytes(&agent.base_heap)) else {
            return Ok(());
        };
        let base = self.commit_at(base).await?;
        let target_ms = match heap {
            Some(heap) => self.commit_at(heap).await?.committed_ms,
            None => 0,
        };
        let is_template = base
            .template
            .as_ref()
            .is_some_and(|template| template.heap_id == base.heap_id);
        // A refresh commits the base outside any session, just before the workspace's new head.
        if base.session_id.is_empty() && !is_template && target_ms < base.committed_ms {
            return Err(Error::BeforeRefresh);
        }
        Ok(())
    }

    /// Renames a session.
    ///
    /// # Errors
    /// Fails if the session does not exist, the write fails, or the new name is invalid. A name that is taken is an
    /// error unless `replace` is set.
    #[boxed]
    pub async fn rename(
        &self,
        caller: &Caller,
        name: &str,
        to: String,
        replace: bool,
    ) -> Result<SessionInfo, Error> {
        let _permit = self.admit_write(caller).await?;
        let deadline = caller.deadline();
        check_name(&to)?;
        crate::refuse_dot_name(&to)?;
        let record = self.record(caller, name).await?;
        let to = caller.name(&to);
        self.refuse_chat_name(&to)?;
        let state = self.inner.cluster.state();
        let replaced = state.session_by_name(&to).await?;
        let closes_name = state.closes_name_of(&record)
            || replaced.is_some_and(|replaced| state.closes_name_of(&replaced));
        let rename = Kind::RenameSession(RenameSession {
            closes_name,
            session_id: record.id,
            name: to.as_stored().to_owned(),
            replace,
            keeps_left: true,
        });
        let index = self.write(caller, rename, &to, None, deadline).await?;
        self.info_after_write(&to, Some(index), deadline).await
    }

    /// Transfers a session to another owner under the same name. The new owner also gains access to its heaps.
    ///
    /// # Errors
    /// Fails if the session does not exist, the new owner already has a session of that name, or the write fails.
    #[boxed]
    pub async fn hand_over(
        &self,
        caller: &Caller,
        name: &str,
        to: &Owner,
    ) -> Result<SessionInfo, Error> {
        let (name, deadline) = (caller.name(name), caller.deadline());
        let record = self.record(caller, name.plain()).await?;
        let after = Name::new(to.record(), name.plain());
        self.refuse_chat_name(&after)?;
        let hand_over = Kind::HandOver(HandOver {
            what: Some(What::SessionId(record.id)),
            owner: to.record().to_owned(),
        });
        self.write(caller, hand_over, &name, None, deadline).await?;
        self.info_after_write(&after, None, deadline).await
    }

    /// Deletes a session and returns its last head. Its heaps remain while something else references them, and then
    /// for the retention period of unreferenced heaps.
    ///
    /// # Errors
    /// Fails if the session does not exist or the write fails.
    #[boxed]
    pub async fn delete(&self, caller: &Caller, name: &str) -> Result<Option<HeapId>, Error> {
        prepare_deletion(&self.inner.cluster).await;
        let (name, deadline) = (caller.name(name), caller.deadline());
        let record = self.record(caller, name.plain()).await?;
        let delete = Kind::DeleteSession(DeleteSession {
            closes_name: self.inner.cluster.state().closes_name_of(&record),
            session_id: record.id,
            if_heap: None,
            keeps_left: true,
        });
        let index = self.write(caller, delete, &name, None, deadline).await?;
        let left = self.previous_head(&name, index).await;
        left.map_err(Error::after_commit)
    }

    /// Reads a session after a committed write, and the heap that it left through the log entry `left_at`.
    pub(crate) async fn info_after_write(
        &self,
        name: &Name,
        left_at: Option<u64>,
        deadline: Instant,
    ) -> Result<SessionInfo, Error> {
        let read = async {
            let mut info = self.describe(name, deadline).await?;
            if let Some(index) = left_at {
                info.left = self.previous_head(name, index).await?;
            }
            Ok(info)
        };
        read.await.map_err(Error::after_commit)
    }

    pub(crate) async fn write(
        &self,
        caller: &Caller,
        kind: Kind,
        name: &Name,
        heap: Option<HeapId>,
        deadline: Instant,
    ) -> Result<u64, Error> {
        let (index, _) = self
            .write_with_outcome(caller, kind, name, heap, deadline)
            .await?;
        Ok(index)
    }

    #[boxed]
    pub(super) async fn write_with_outcome(
        &self,
        caller: &Caller,
        kind: Kind,
        name: &Name,
        heap: Option<HeapId>,
        deadline: Instant,
    ) -> Result<(u64, Outcome), Error> {
        let committed = Proposal::new(&self.inner.cluster, kind, caller.writer(), deadline)
            .send()
            .await?;
        let outcome = committed
            .result
            .map_err(|refused| match (refused.reason(), heap) {
                (Reason::NotFound, Some(heap)) => Error::HeapNotFound { heap },
                _ => Error::refused(&refused, name.plain()),
            })?;
        // Let the caller's next request to this node see the write. It is committed even if this node lags.
        let _ = self.inner.applied(committed.index).await;
        Ok((committed.index, outcome))
    }
}
