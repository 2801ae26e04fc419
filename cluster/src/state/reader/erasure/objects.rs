//! Finds the sessions, tasks, agents and other objects that belong to an erasure's target.

use std::collections::HashSet;

use base::names::Name;
use bytes::Bytes;

use super::{read_record, scan, scan_prefix};
use crate::proto::{
    AgentEventRecord, AgentNotification, AgentRecord, CommitRecord, ErasureCounts, ErasureKind,
    ErasureTarget, KeyRecord, LeftBy, LeftHeapRecord, ReserveWorkspace, SessionRecord, TagRecord,
    TaskRecord, TemplateRecord,
};
use crate::state::apply::AGENT_ROWS_DELETED_MAX;
use crate::state::erasure::SESSION_IDS_MAX;
use crate::state::store::{Store, StoreError};
use crate::state::table::{self, Table};

/// Ends the name of the temporary session in which `mcp-v8 session migrate` of 0.7.0 and earlier replays a history.
const MIGRATION_SUFFIX: &str = " (migrating)";

/// A heap that an object leads to.
pub(super) struct Head {
    pub heap: Vec<u8>,
    /// For a task's heap: the heap that the task started from, which is not the task's.
    pub task_base: Option<Vec<u8>>,
}

/// The target's objects.
#[derive(Default)]
pub(super) struct Objects {
    /// The keys of their rows, in the order of deletion.
    pub rows: Vec<Bytes>,
    /// The keys of the sessions' reflog entries.
    pub reflog: Vec<Bytes>,
    /// The ids of the live and the deleted sessions.
    pub sessions: HashSet<Vec<u8>>,
    /// The newest of those ids, if the target is a session.
    pub recent_sessions: Vec<Vec<u8>>,
    /// The ids of the sessions that were deleted under another name or owner, and can still be restored.
    deleted_elsewhere: HashSet<Vec<u8>>,
    /// The ids of the tasks and agents.
    pub ids: HashSet<String>,
    pub heads: Vec<Head>,
    /// One hash for each reference to a blob. It is empty for a field without a blob.
    pub blobs: Vec<Vec<u8>>,
    pub counts: ErasureCounts,
}

impl Objects {
    pub fn find(store: &Store, target: &ErasureTarget) -> Result<Self, StoreError> {
        let mut objects = Self::default();
        if target.kind() == ErasureKind::Owner {
            objects.add_owner_rows(store, &target.owner)?;
        }
        let sessions = objects.add_live_sessions(store, target)?;
        objects.add_reflog(store, target)?;
        let agents = objects.add_agents(store, target)?;
        objects.add_tasks(store, target)?;
        objects.rows.extend(agents);
        objects.rows.extend(sessions);
        objects.counts.sessions = objects.sessions.len() as u64;
        Ok(objects)
    }

    /// Adds what only an owner's erasure deletes. The keys come first, to end the owner's access.
    fn add_owner_rows(&mut self, store: &Store, owner: &str) -> Result<(), StoreError> {
        scan(store, Table::Keys, |key, record: KeyRecord| {
            if record.owner == owner {
                self.rows.push(key.clone());
                self.counts.keys += 1;
            }
            Ok(())
        })?;
        let namespace = Name::new(owner, "");
        let prefix = namespace.as_stored();
        scan_prefix(store, &table::tag(prefix), |key, _: TagRecord| {
            self.rows.push(key.clone());
            self.counts.tags += 1;
            Ok(())
        })?;
        scan_prefix(store, &table::template(prefix), |key, _: TemplateRecord| {
            self.rows.push(key.clone());
            self.counts.templates += 1;
            Ok(())
        })?;
        scan_prefix(store, &table::closed_names(owner), |key, (): ()| {
            self.rows.push(key.clone());
            Ok(())
        })?;
        let reservations = table::workspace_reservation(prefix);
        scan_prefix(store, &reservations, |key, _: ReserveWorkspace| {
            self.rows.push(key.clone());
            Ok(())
        })
    }

    fn add_session_id(&mut self, target: &ErasureTarget, id: &[u8]) {
        if self.sessions.insert(id.to_vec())
            && target.kind() == ErasureKind::Session
            && self.recent_sessions.len() < SESSION_IDS_MAX
        {
            self.recent_sessions.push(id.to_vec());
        }
    }

    fn add_head(&mut self, heap: Vec<u8>) {
        self.heads.push(Head {
            heap,
            task_base: None,
        });
    }

    /// Returns the keys of the sessions.
    fn add_live_sessions(
        &mut self,
        store: &Store,
        target: &ErasureTarget,
    ) -> Result<Vec<Bytes>, StoreError> {
        let mut keys = Vec::new();
        for id in &target.session_ids {
            self.add_session_id(target, id);
        }
        scan(store, Table::Sessions, |key, session: SessionRecord| {
            let name = Name::from_stored(&session.name);
            let was_renamed = name.owner() == target.owner && target.covers_session_id(&session.id);
            // An interrupted `session migrate` leaves its temporary session behind.
            let is_copy = session
                .name
                .strip_suffix(MIGRATION_SUFFIX)
                .is_some_and(|original| target.covers_session(&Name::from_stored(original)));
            if target.covers_session(&name) || was_renamed || is_copy {
                keys.push(key.clone());
                self.add_session_id(target, &session.id);
                self.add_head(session.heap_id);
            }
            Ok(())
        })?;
        Ok(keys)
    }

    /// Adds the deleted sessions, and the reflog entries of all sessions under any name in the owner's namespace.
    fn add_reflog(&mut self, store: &Store, target: &ErasureTarget) -> Result<(), StoreError> {
        let mut entries = Vec::new();
        scan(store, Table::LeftHeaps, |key, entry: LeftHeapRecord| {
            let name = Name::from_stored(&entry.name);
            if entry.left_by() != LeftBy::Reset && !target.covers_session(&name) {
                self.deleted_elsewhere.insert(entry.session_id.clone());
            }
            if name.owner() == target.owner || target.covers_owner(name.owner()) {
                entries.push((key.clone(), entry));
            }
            Ok(())
        })?;
        for (_, entry) in &entries {
            if self.covers_session(store, target, &entry.session_id, &entry.name)? {
                self.add_session_id(target, &entry.session_id);
            }
        }
        for (_, copy) in &entries {
            if copy.left_by() == LeftBy::Deletion
                && let Some(name) = copy.name.strip_suffix(MIGRATION_SUFFIX)
            {
                // A migration resets its session just before it deletes the copy.
                let reset = entries
                    .iter()
                    .map(|(_, entry)| entry)
                    .filter(|entry| {
                        entry.name == name
                            && entry.left_by() == LeftBy::Reset
                            && entry.left_ms <= copy.left_ms
                    })
                    .max_by_key(|entry| entry.left_ms);
                let id = reset
                    .map(|entry| entry.session_id.as_slice())
                    .unwrap_or_default();
                if self.covers_session(store, target, id, name)? {
                    self.add_session_id(target, &copy.session_id);
                }
            }
        }
        for (key, entry) in entries {
            if target.kind() == ErasureKind::Owner || self.sessions.contains(&entry.session_id) {
                self.reflog.push(key);
                self.add_head(entry.heap_id);
            }
        }
        Ok(())
    }

    /// Returns each agent's key once for every batch of its events.
    fn add_agents(
        &mut self,
        store: &Store,
        target: &ErasureTarget,
    ) -> Result<Vec<Bytes>, StoreError> {
        scan(
            store,
            Table::AgentNotifications,
            |key, event: AgentNotification| {
                if let Some(agent) = &event.agent
                    && self.covers_agent(store, target, agent)?
                {
                    self.rows.push(key.clone());
                }
                Ok(())
            },
        )?;
        let mut keys = Vec::new();
        scan(store, Table::Agents, |key, agent: AgentRecord| {
            if !self.covers_agent(store, target, &agent)? {
                return Ok(());
            }
            let batches = agent.events / u64::from(AGENT_ROWS_DELETED_MAX) + 1;
            keys.extend(std::iter::repeat_n(key.clone(), batches as usize));
            let events = Table::AgentEvents.key(&[agent.id.as_bytes(), &[0]]);
            self.counts.agents += 1;
            self.ids.insert(agent.id);
            self.add_head(agent.base_heap);
            self.add_head(agent.history_heap);
            self.blobs
                .extend([agent.history_blob, agent.apply_history_blob]);
            scan_prefix(store, &events, |_, record: AgentEventRecord| {
                self.blobs.extend(record.event.map(|event| event.blob));
                Ok(())
            })
        })?;
        Ok(keys)
    }

    fn add_tasks(&mut self, store: &Store, target: &ErasureTarget) -> Result<(), StoreError> {
        scan(store, Table::Tasks, |key, task: TaskRecord| {
            if task.owner != target.owner || !self.covers_task(store, target, &task)? {
                return Ok(());
            }
            self.rows.push(key.clone());
            self.counts.tasks += 1;
            self.ids.insert(task.id);
            let program = *task.program.unwrap_or_default();
            let base = if program.session_id.is_empty() {
                task.parent_heap
            } else {
                program.session_heap
            };
            for heap in [task.heap_id, program.heap_id, program.earlier_heap] {
                self.heads.push(Head {
                    heap,
                    task_base: Some(base.clone()),
                });
            }
            self.blobs.extend([task.request_blob, task.report_blob]);
            let messages = task.signals.into_iter().chain(program.letters);
            self.blobs.extend(messages.map(|message| message.blob));
            Ok(())
        })
    }

    fn covers_task(
        &self,
        store: &Store,
        target: &ErasureTarget,
        task: &TaskRecord,
    ) -> Result<bool, StoreError> {
        if target.kind() != ErasureKind::Session {
            return Ok(target.covers_owner(&task.owner) || target.covers_task(&task.id));
        }
        if self.ids.contains(&task.agent) {
            return Ok(true);
        }
        let session_id = match &task.program {
            Some(program) => program.session_id.clone(),
            None if let Some(trimmed) = &task.trimmed => trimmed.session_id.clone(),
            None => {
                read_record::<CommitRecord>(store, &table::commit(&task.heap_id))?
                    .unwrap_or_default()
                    .session_id
            }
        };
        self.covers_session(store, target, &session_id, &task.session)
    }

    fn covers_agent(
        &self,
        store: &Store,
        target: &ErasureTarget,
        agent: &AgentRecord,
    ) -> Result<bool, StoreError> {
        Ok(target.covers_owner(&agent.owner)
            || (agent.owner == target.owner
                && self.covers_session(store, target, &agent.session_id, &agent.session)?))
    }

    /// Whether a row's session is the target's. The row's `name` may predate a rename or a transfer, so it decides
    /// only if `id` is empty or that session no longer exists anywhere.
    fn covers_session(
        &self,
        store: &Store,
        target: &ErasureTarget,
        id: &[u8],
        name: &str,
    ) -> Result<bool, StoreError> {
        Ok(self.sessions.contains(id)
            || (target.covers_session(&Name::from_stored(name))
                && !self.deleted_elsewhere.contains(id)
                && store.get(&table::session(id))?.is_none()))
    }
}
