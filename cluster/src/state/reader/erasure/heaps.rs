//! Finds the heaps of an erasure's target, and those among them that something else needs.

use std::collections::{BTreeSet, HashMap, HashSet};

use base::names::Name;
use bytes::Bytes;

use super::objects::{Head, Objects};
use super::{branches, read_record, scan};
use crate::proto::{
    CommitRecord, ErasureKind, ErasureTarget, HeapHolder, ImageRecord, LeftHeapRecord,
    RetainedHeaps, SessionRecord, TagRecord, TaskRecord, TemplateRecord,
};
use crate::state::apply::is_live_task;
use crate::state::erasure::HOLDERS_MAX;
use crate::state::store::{Store, StoreError};
use crate::state::table::{self, Table};

/// How a heap was found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    /// Its commit names the target's owner or has the target's mark, so every erasure of the target finds it.
    Commit,
    /// Its commit names a session that this erasure lists.
    ListedSession,
    /// Through a row that the erasure deletes.
    Object,
    /// It is left over from a deleted task or agent of the owner, which may or may not be the target.
    Orphan,
}

struct Candidate {
    source: Source,
    parent: Vec<u8>,
    number: u64,
    blobs: Vec<Vec<u8>>,
    /// The commit's owner, if it may be an unnamed branch. A migrated run looks the same.
    branch_owner: Option<String>,
    is_retained: bool,
}

/// The heaps that an erasure would like to delete.
#[derive(Default)]
pub(super) struct HeapGraph {
    candidates: HashMap<Vec<u8>, Candidate>,
    /// The kind and the name of everything that retains a heap of the target.
    holders: BTreeSet<(&'static str, Name)>,
}

impl HeapGraph {
    pub fn build(
        store: &Store,
        target: &ErasureTarget,
        objects: &Objects,
    ) -> Result<Self, StoreError> {
        let mut graph = Self::default();
        graph.add_commits(store, target, objects)?;
        let mut visited = HashSet::new();
        for head in &objects.heads {
            graph.add_history(store, target, head, &mut visited)?;
        }
        if target.kind() == ErasureKind::Session {
            graph.add_branches(store, target, objects)?;
        }
        graph.add_orphans(store, target, objects)?;
        if !graph.candidates.is_empty() {
            graph.retain_foreign(target);
            graph.retain_parents(store)?;
            graph.retain_held(store, objects)?;
        }
        if objects.rows.is_empty() {
            graph.retain_referenced(store)?;
        }
        Ok(graph)
    }

    fn add(&mut self, heap: &[u8], commit: CommitRecord, source: Source) {
        let may_be_branch = commit.session_id.is_empty() && !commit.is_dependent;
        let mut blobs = commit.packs;
        blobs.extend(
            [commit.delta_blob, commit.record_blob]
                .into_iter()
                .filter(|hash| !hash.is_empty()),
        );
        self.candidates.entry(heap.to_vec()).or_insert(Candidate {
            source,
            parent: commit.parent,
            number: commit.number,
            blobs,
            branch_owner: may_be_branch.then_some(commit.owner),
            is_retained: false,
        });
    }

    /// Adds the commits that the target made, and those that a migration made for it.
    fn add_commits(
        &mut self,
        store: &Store,
        target: &ErasureTarget,
        objects: &Objects,
    ) -> Result<(), StoreError> {
        let mark = target.mark();
        scan(store, Table::Commits, |key, commit: CommitRecord| {
            let heap = &key[1..];
            if target.covers_owner(&commit.owner) || commit.erasure_mark == mark {
                self.add(heap, commit, Source::Commit);
            } else if target.covers_session_id(&commit.session_id) {
                self.add(heap, commit, Source::ListedSession);
            } else if objects.sessions.contains(&commit.session_id)
                || objects.sessions.contains(&commit.migrated_session_id)
            {
                self.add(heap, commit, Source::Object);
            }
            Ok(())
        })
    }

    fn add_branches(
        &mut self,
        store: &Store,
        target: &ErasureTarget,
        objects: &Objects,
    ) -> Result<(), StoreError> {
        let history: HashSet<Vec<u8>> = self.candidates.keys().cloned().collect();
        for heap in branches::find(store, &target.owner, objects, &history)? {
            if let Some(commit) = read_commit(store, &heap)? {
                self.add(&heap, commit, Source::Object);
            }
        }
        Ok(())
    }

    /// Adds the commits without a session that lead to a head: imported and migrated runs, steps, and branches.
    fn add_history(
        &mut self,
        store: &Store,
        target: &ErasureTarget,
        head: &Head,
        visited: &mut HashSet<Vec<u8>>,
    ) -> Result<(), StoreError> {
        let mut heap = head.heap.clone();
        while head.task_base.as_ref() != Some(&heap)
            && visited.insert(heap.clone())
            && let Some(commit) = read_commit(store, &heap)?
        {
            if head.task_base.is_some() && !commit.session_id.is_empty() {
                // A task's run in a session is a single commit.
                if heap == head.heap {
                    self.add(&heap, commit, Source::Object);
                }
                break;
            }
            // A template's mark outlives the template, and any run or step can have one.
            let is_marked = commit.template_heap() == heap;
            let has_same_owner = commit.owner == target.owner;
            let may_be_shared_template = is_marked && commit.owner.is_empty() && !has_same_owner;
            let may_be_step = commit.is_dependent || (has_same_owner && !is_marked);
            let is_own = commit.session_id.is_empty()
                && !may_be_shared_template
                && (head.task_base.is_none() || may_be_step);
            if !is_own && !self.candidates.contains_key(&heap) {
                break;
            }
            let parent = commit.parent.clone();
            self.add(&heap, commit, Source::Object);
            heap = parent;
        }
        Ok(())
    }

    /// Adds the owner's leftovers of deleted tasks and agents, earlier attempts and released steps. No row tells any
    /// more which task or agent they belonged to.
    fn add_orphans(
        &mut self,
        store: &Store,
        target: &ErasureTarget,
        objects: &Objects,
    ) -> Result<(), StoreError> {
        // A dry run must also count the leftovers that only the target still references.
        let parents = self.candidates.values().map(|candidate| &candidate.parent);
        let heads = objects.heads.iter().map(|head| &head.heap);
        let starts: Vec<Vec<u8>> = parents.chain(heads).cloned().collect();
        let mut add_from = |mut heap: Vec<u8>| -> Result<(), StoreError> {
            while !self.candidates.contains_key(&heap)
                && let Some(commit) = read_commit(store, &heap)?
                && commit.owner == target.owner
            {
                let is_orphan = if commit.session_id.is_empty() {
                    // A heap that never had a reference may belong to an import in progress.
                    commit.is_dependent && commit.loose_ms != commit.committed_ms
                } else {
                    store.get(&table::session(&commit.session_id))?.is_none()
                };
                if !is_orphan {
                    break;
                }
                let parent = commit.parent.clone();
                self.add(&heap, commit, Source::Orphan);
                heap = parent;
            }
            Ok(())
        };
        starts.into_iter().try_for_each(&mut add_from)?;
        scan(store, Table::LooseHeaps, |key, (): ()| {
            table::time_of(key).map_or(Ok(()), |(_, heap)| add_from(heap.to_vec()))
        })
    }

    /// Retains a heap and its ancestors for a holder.
    fn retain(&mut self, heap: &[u8], kind: &'static str, name: Name) {
        let mut holds_target = false;
        let mut heap = heap.to_vec();
        while let Some(candidate) = self.candidates.get_mut(&heap) {
            holds_target |= candidate.source != Source::Orphan;
            if std::mem::replace(&mut candidate.is_retained, true) {
                break;
            }
            heap.clone_from(&candidate.parent);
        }
        if holds_target {
            self.holders.insert((kind, name));
        }
    }

    /// Retains what may be another owner's unnamed branch, which that owner can use without holding a reference.
    fn retain_foreign(&mut self, target: &ErasureTarget) {
        for heap in self.deleted() {
            if let Some(candidate) = self.candidates.get(&heap)
                && !candidate.is_retained
                && let Some(owner) = &candidate.branch_owner
                && *owner != target.owner
            {
                let name = heap_name(owner, &heap);
                self.retain(&heap, "heap", name);
            }
        }
    }

    /// Retains the heaps that other commits descend from.
    fn retain_parents(&mut self, store: &Store) -> Result<(), StoreError> {
        scan(store, Table::Commits, |key, commit: CommitRecord| {
            let heap = &key[1..];
            if self.candidates.contains_key(&commit.parent) && !self.candidates.contains_key(heap) {
                match read_record::<SessionRecord>(store, &table::session(&commit.session_id))? {
                    Some(fork) => {
                        self.retain(&commit.parent, "session", Name::from_stored(&fork.name))
                    }
                    None => self.retain(&commit.parent, "heap", heap_name(&commit.owner, heap)),
                }
            }
            Ok(())
        })
    }

    /// Retains the heaps that the remaining objects and reflog entries name.
    fn retain_held(&mut self, store: &Store, objects: &Objects) -> Result<(), StoreError> {
        let deleted: HashSet<&Bytes> = objects.rows.iter().chain(&objects.reflog).collect();
        let mut hold =
            |key: &Bytes, heap: &[u8], kind: &'static str, name: &str| -> Result<(), StoreError> {
                if !deleted.contains(key) {
                    self.retain(heap, kind, Name::from_stored(name));
                }
                Ok(())
            };
        scan(store, Table::Sessions, |key, session: SessionRecord| {
            hold(key, &session.heap_id, "session", &session.name)
        })?;
        scan(store, Table::Tags, |key, tag: TagRecord| {
            hold(key, &tag.heap_id, "tag", &tag.name)
        })?;
        scan(store, Table::Templates, |key, template: TemplateRecord| {
            hold(key, &template.heap_id, "template", &template.name)
        })?;
        scan(store, Table::Tasks, |key, task: TaskRecord| {
            let name = Name::new(&task.owner, &task.id);
            let mut heaps = vec![&task.heap_id];
            if is_live_task(task.state()) {
                heaps.push(&task.parent_heap);
            }
            if let Some(program) = &task.program {
                heaps.extend([&program.heap_id, &program.earlier_heap]);
            }
            heaps
                .into_iter()
                .try_for_each(|heap| hold(key, heap, "task", name.as_stored()))
        })?;
        // This comes last, so that a session that is deleted meanwhile is seen in one of the two tables.
        scan(store, Table::LeftHeaps, |key, entry: LeftHeapRecord| {
            hold(key, &entry.heap_id, "undo", &entry.name)
        })
    }

    /// Retains the heaps that have any other reference, such as an agent's. Call this once the target holds none.
    fn retain_referenced(&mut self, store: &Store) -> Result<(), StoreError> {
        let mut children: HashMap<Vec<u8>, u64> = HashMap::new();
        for candidate in self.candidates.values() {
            *children.entry(candidate.parent.clone()).or_default() += 1;
        }
        for heap in self.deleted() {
            if let Some(commit) = read_commit(store, &heap)?
                && commit.references > children.get(&heap).copied().unwrap_or(0)
            {
                self.retain(&heap, "heap", heap_name(&commit.owner, &heap));
            }
        }
        Ok(())
    }

    pub fn is_deleted(&self, heap: &[u8]) -> bool {
        self.candidates
            .get(heap)
            .is_some_and(|candidate| !candidate.is_retained)
    }

    /// The heaps to delete. Children precede their parents.
    pub fn deleted(&self) -> Vec<Vec<u8>> {
        let mut heaps: Vec<_> = self
            .candidates
            .iter()
            .filter(|(_, candidate)| !candidate.is_retained)
            .collect();
        heaps.sort_unstable_by_key(|(_, candidate)| std::cmp::Reverse(candidate.number));
        heaps.into_iter().map(|(heap, _)| heap.clone()).collect()
    }

    /// The heaps that need a mark, so that a later plan or a later erasure of the target finds them.
    pub fn unmarked(&self) -> Vec<Vec<u8>> {
        let unmarked = self
            .candidates
            .iter()
            .filter(|(_, candidate)| match candidate.source {
                Source::Commit | Source::Orphan => false,
                Source::ListedSession => candidate.is_retained,
                Source::Object => true,
            });
        unmarked.map(|(heap, _)| heap.clone()).collect()
    }

    /// One hash for each reference of a deleted heap. History packs are omitted, because they are rewritten.
    pub fn released_blobs(&self, store: &Store) -> Result<Vec<Vec<u8>>, StoreError> {
        let mut blobs = Vec::new();
        for (heap, candidate) in &self.candidates {
            if !candidate.is_retained {
                blobs.extend_from_slice(&candidate.blobs);
                let image: Option<ImageRecord> = read_record(store, &table::image(heap))?;
                blobs.extend(image.map(|image| image.blob));
            }
        }
        Ok(blobs)
    }

    pub fn retained(&self) -> RetainedHeaps {
        let retained = self
            .candidates
            .values()
            .filter(|candidate| candidate.is_retained && candidate.source != Source::Orphan);
        let holders = self
            .holders
            .iter()
            .take(HOLDERS_MAX)
            .map(|(kind, name)| HeapHolder {
                kind: (*kind).to_owned(),
                owner: name.owner().to_owned(),
                name: name.plain().to_owned(),
            });
        RetainedHeaps {
            heaps: retained.count() as u64,
            holders: holders.collect(),
            holder_count: self.holders.len() as u64,
        }
    }
}

fn read_commit(store: &Store, heap: &[u8]) -> Result<Option<CommitRecord>, StoreError> {
    read_record(store, &table::commit(heap))
}

/// Names a heap by the first 16 digits of its id.
fn heap_name(owner: &str, heap: &[u8]) -> Name {
    let prefix = heap
        .first_chunk::<8>()
        .map_or(0, |bytes| u64::from_be_bytes(*bytes));
    Name::new(owner, &format!("{prefix:016x}"))
}
