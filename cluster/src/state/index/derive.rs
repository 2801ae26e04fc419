//! Derives the index entries of a row.

use std::collections::BTreeMap;

use base::names::Name;
use bytes::Bytes;
use prost::Message;

use super::IndexState;
use super::keys::{self, Index, Referrer, TaskTerm, join};
use crate::proto::{
    AgentRecord, CommitRecord, IdempotencyRecord, SessionRecord, TagRecord, TaskRecord,
};
use crate::state::StoreError;
use crate::state::apply::is_live_task;
use crate::state::table::{self, Table};

type RowReader<'a> = &'a dyn Fn(&[u8]) -> Result<Option<Bytes>, StoreError>;

/// Collects the entries of rows.
///
/// An entry must follow from its row alone, or from the constant fields of a commit that the row holds a reference to.
/// Otherwise it could not be found again when the row changes.
pub(super) struct Entries<'a> {
    read: RowReader<'a>,
    state: &'a IndexState,
    entries: BTreeMap<Bytes, Bytes>,
}

fn decode<M: Message + Default>(key: &[u8], value: &[u8]) -> Result<M, StoreError> {
    M::decode(value).map_err(|source| StoreError::malformed(key, source))
}

impl<'a> Entries<'a> {
    pub fn new(read: RowReader<'a>, state: &'a IndexState) -> Self {
        Self {
            read,
            state,
            entries: BTreeMap::new(),
        }
    }

    pub fn finish(self) -> BTreeMap<Bytes, Bytes> {
        self.entries
    }

    /// Adds a row's entries, unless the build has not reached the row yet.
    pub fn add_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        match Table::of(key) {
            Some(Table::Sessions) => self.add_session(&decode(key, value)?)?,
            _ if !self.state.covers(key) => {}
            Some(Table::Tags) => self.add_tag(&decode(key, value)?)?,
            Some(Table::Tasks) => self.add_task(&decode(key, value)?),
            Some(Table::Agents) => {
                let agent: AgentRecord = decode(key, value)?;
                self.add_referrer(&agent.history_heap, Referrer::Agent, &key[1..]);
            }
            Some(Table::IdempotencyKeys) => {
                let record: IdempotencyRecord = decode(key, value)?;
                if record.response.is_none() {
                    self.add_referrer(&record.made, Referrer::Key, &key[1..]);
                }
            }
            Some(Table::Commits) => {
                let commit: CommitRecord = decode(key, value)?;
                let heap = &key[1..];
                self.add_referrer(&commit.parent, Referrer::Child, heap);
                self.add(Index::CommitTimes.key(&[&commit.committed_ms.to_be_bytes(), heap]));
            }
            _ => {}
        }
        Ok(())
    }

    fn add(&mut self, key: Bytes) {
        self.entries.insert(key, Bytes::new());
    }

    fn add_referrer(&mut self, heap: &[u8], kind: Referrer, id: &[u8]) {
        if !heap.is_empty() {
            self.add(join(&keys::heap_referrers(heap, kind), id));
        }
    }

    fn held_commit(&self, heap: &[u8]) -> Result<Option<CommitRecord>, StoreError> {
        if heap.is_empty() {
            return Ok(None);
        }
        let key = table::commit(heap);
        let row = (self.read)(&key)?;
        row.map(|row| decode(&key, &row)).transpose()
    }

    fn add_session(&mut self, session: &SessionRecord) -> Result<(), StoreError> {
        if !self.state.covers(&table::session_name(&session.name)) {
            return Ok(());
        }
        let name = Name::from_stored(&session.name);
        let stored = session.name.as_bytes();
        let listed = keys::listed_name(&name);
        let mut text = String::new();
        for (label, value) in &session.labels {
            text.extend([" ", label.as_str(), "=", value.as_str()]);
            self.add(join(&keys::session_label(label, value), &listed));
        }
        self.entries.insert(
            Index::SessionTexts.key(&[&listed]),
            text.to_lowercase().into(),
        );

        let head = self.held_commit(&session.heap_id)?;
        let used_ms = session.last_used_ms(head.as_ref());
        let position = join(&keys::latest_first(used_ms), &listed);
        self.add(join(&keys::session_uses(Some(name.owner())), &position));
        if !name.owner().is_empty() {
            self.add(join(&keys::session_uses(None), &position));
        }
        if session.idle_secs > 0 && !session.is_held() {
            let end_ms = used_ms.saturating_add(session.idle_secs.saturating_mul(1000));
            self.add(Index::SessionExpiries.key(&[&end_ms.to_be_bytes(), stored]));
        }
        self.add(join(
            &keys::of_engine(Index::EngineSessions, &session.engine_id),
            stored,
        ));
        if head.is_some_and(|head| head.session_id != session.id) {
            let kind = if session.agent.is_empty() {
                Referrer::Session
            } else {
                Referrer::Workspace
            };
            self.add_referrer(&session.heap_id, kind, &session.id);
        }
        Ok(())
    }

    fn add_tag(&mut self, tag: &TagRecord) -> Result<(), StoreError> {
        if let Some(commit) = self.held_commit(&tag.heap_id)? {
            let prefix = keys::of_engine(Index::EngineTags, &commit.engine_id);
            self.add(join(&prefix, tag.name.as_bytes()));
        }
        Ok(())
    }

    fn add_task(&mut self, task: &TaskRecord) {
        let id = task.id.as_bytes();
        let session = Name::from_stored(&task.session);
        let mut terms = vec![TaskTerm::Owner(&task.owner), TaskTerm::State(task.state())];
        if !task.session.is_empty() {
            terms.extend([
                TaskTerm::Session(&session),
                TaskTerm::SessionName(session.plain()),
            ]);
        }
        if !task.parent.is_empty() {
            terms.push(TaskTerm::Parent(&task.parent));
        }
        terms.extend(
            task.labels
                .iter()
                .map(|(name, value)| TaskTerm::Label(name, value)),
        );
        let position = join(&keys::latest_first(task.created_ms), id);
        for term in terms {
            self.add(join(&keys::task_term(term), &position));
        }

        self.add_referrer(&task.parent_heap, Referrer::Task, id);
        self.add_referrer(&task.heap_id, Referrer::Task, id);
        if let Some(program) = &task.program {
            for heap in [
                &program.heap_id,
                &program.earlier_heap,
                &program.session_heap,
            ] {
                self.add_referrer(heap, Referrer::Task, id);
            }
        }

        if !is_live_task(task.state()) {
            return;
        }
        if let Some(program) = task
            .program
            .as_ref()
            .filter(|program| !program.engine_id.is_empty())
        {
            self.add(join(
                &keys::of_engine(Index::EnginePrograms, &program.engine_id),
                id,
            ));
            if !program.session_id.is_empty() {
                self.add(join(&keys::session_programs(&program.session_id), id));
            }
        } else if !task.session.is_empty() || !task.parent_heap.is_empty() {
            self.add(Index::UnstartedTasks.key(&[id]));
        }
    }
}
