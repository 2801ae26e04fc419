//! Creates sessions, either empty or forked from an existing heap.

use std::collections::BTreeMap;
use std::time::Instant;

use base::erased::boxed;
use cluster::node::WritePermit;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{CreateSession, HostList, SessionRecord};
use cluster::state::are_labels;
use common::caller::Caller;
use stored_data::internal_error::BrokenInvariant;
use stored_data::proposal::admit_write;

use crate::allowlists::Allowlists;
use crate::ownership::check_name;
use crate::{CreationKey, Error, HeapId, Point, SessionInfo, Sessions};

/// The options of a new session. They are permanent, and forks inherit the allowlists and `persist_tmp`.
#[derive(Clone, Debug, Default)]
pub struct SessionOptions {
    /// The restrictions of hosts and tools.
    pub allowlists: Allowlists,
    /// Whether `/tmp` and the home directory of commands are session files. `None` leaves that to the node.
    pub persist_tmp: Option<bool>,
    /// Key-value pairs for filtering.
    pub labels: BTreeMap<String, String>,
    /// The session is deleted once it has been unused for this many seconds.
    pub idle_secs: Option<u64>,
    /// Makes a repeated creation return the same session.
    pub key: Option<CreationKey>,
}

impl SessionOptions {
    fn check(&self) -> Result<(), Error> {
        if !are_labels(&self.labels) {
            return Err(Error::Field {
                field: "labels",
                reason: "can have at most 16 entries, with names of 1 to 64 bytes and values of up to 64 bytes, \
                         without control characters",
            });
        }
        if self.idle_secs == Some(0) {
            return Err(Error::Field {
                field: "idle_secs",
                reason: "must be at least 1; omit it for a session without its own timeout",
            });
        }
        Ok(())
    }
}

/// The initial heap, engine and options of a new session.
pub(crate) struct InitialState {
    pub heap: Option<HeapId>,
    pub engine_id: Vec<u8>,
    pub options: SessionOptions,
}

/// Converts the host allowlists of a record to plain lists.
pub(crate) fn hosts(lists: Vec<HostList>) -> Vec<Vec<String>> {
    lists.into_iter().map(|list| list.hosts).collect()
}

/// Reads the restrictions in a session's record.
pub(crate) fn allowlists_of(record: &SessionRecord) -> Allowlists {
    record.restrictions().into()
}

impl Sessions {
    /// Admits a caller's request to create or change a session. The node also creates sessions to save work that it
    /// has done, so [`Self::create`] itself is never refused for overload.
    ///
    /// # Errors
    /// The write would wait too long.
    pub async fn admit_write(&self, caller: &Caller) -> Result<WritePermit, Error> {
        Ok(admit_write(&self.inner.cluster, caller, 0).await?)
    }

    /// Creates a session, either empty or forked from a point in another session's history.
    ///
    /// # Errors
    /// Fails if the name is invalid or taken, the source is not found, or the cluster rejects or fails the write.
    #[boxed]
    pub async fn create(
        &self,
        caller: &Caller,
        name: String,
        from: Option<(&str, Point)>,
        options: Option<SessionOptions>,
    ) -> Result<SessionInfo, Error> {
        check_name(&name)?;
        let deadline = caller.deadline();
        let inner = &self.inner;
        let mut options = options.unwrap_or_default();
        let mut move_notice = None;
        let (heap, engine_id) = match from {
            Some((source, point)) => {
                let record = self.record(caller, source).await?;
                // A fork inherits the restrictions of its source.
                options.allowlists = options.allowlists.and(allowlists_of(&record));
                options.persist_tmp = options.persist_tmp.or(record.persist_tmp);
                // The source's next reply would have told its user.
                move_notice = Some(record.move_notice.clone()).filter(|text| !text.is_empty());
                match self.heap_at(caller, &record, point).await? {
                    // The heap may belong to another session, and therefore to another engine.
                    Some(heap) => (Some(heap), self.commit_at(heap).await?.engine_id),
                    None => (None, record.engine_id),
                }
            }
            None => {
                inner.register_engine().await?;
                (None, inner.engines.own().id().0.to_vec())
            }
        };
        let begins = InitialState {
            heap,
            engine_id,
            options,
        };
        let mut session = self.create_at(caller, &name, begins, deadline).await?;
        session.warnings.extend(move_notice);
        Ok(session)
    }

    /// Creates a session whose head is `heap`.
    ///
    /// # Errors
    /// Fails if the name is invalid or taken, the heap is not found, or the cluster rejects or fails the write.
    pub async fn create_from_heap(
        &self,
        caller: &Caller,
        name: String,
        heap: HeapId,
        options: Option<SessionOptions>,
    ) -> Result<SessionInfo, Error> {
        check_name(&name)?;
        let deadline = caller.deadline();
        self.inner.cluster.linearizable(deadline).await?;
        self.require_heap_access(&caller.owner, heap).await?;
        let mut options = options.unwrap_or_default();
        let undone = self
            .allowlists_of_deleted(&caller.name(&name), heap)
            .await?;
        options.allowlists = options.allowlists.and(undone);
        let begins = InitialState {
            heap: Some(heap),
            engine_id: self.commit_at(heap).await?.engine_id,
            options,
        };
        self.create_at(caller, &name, begins, deadline).await
    }

    pub(crate) async fn create_at(
        &self,
        caller: &Caller,
        name: &str,
        begins: InitialState,
        deadline: Instant,
    ) -> Result<SessionInfo, Error> {
        let InitialState {
            heap,
            engine_id,
            options,
        } = begins;
        options.check()?;
        self.inner.refuse_suspended(&engine_id)?;
        if heap.is_some() {
            self.require_allowed_engine(&engine_id).await?;
        }
        let key = options.key.unwrap_or_default();
        let inherited = self.allowlists_at(heap).await?;
        let restrictions = options.allowlists.and(inherited).into_stored()?;
        let name = caller.name(name);
        self.refuse_chat_name(&name)?;
        crate::refuse_dot_name(name.plain())?;
        let mut session_id = vec![0; 16];
        getrandom::fill(&mut session_id).expect("the kernel provides random bytes");
        let create = Kind::CreateSession(CreateSession {
            session_id,
            name: name.as_stored().to_owned(),
            heap_id: HeapId::to_record(heap),
            engine_id,
            allow_net: restrictions.allow_net,
            allow_tools: restrictions.allow_tools,
            persist_tmp: options.persist_tmp,
            labels: options.labels,
            idle_secs: options.idle_secs.unwrap_or(0),
            idempotency_key: key.key,
            request_digest: key.request_digest,
        });
        let written = self.write_with_outcome(caller, create, &name, heap, deadline);
        let (_, Outcome::SessionClaimed(created)) = written.await? else {
            return Err(BrokenInvariant("CreateSession had an unexpected outcome").into());
        };
        let mut session = self
            .describe_created(caller, &created.session_id, deadline)
            .await
            .map_err(Error::after_commit)?;
        session.warnings.extend(self.fork_warning(heap).await);
        Ok(session)
    }
}
