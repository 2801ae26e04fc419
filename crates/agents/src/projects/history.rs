//! What an agent has applied to its project, and the stored form of that.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use cluster::proto::project_changes::{Change, Version};
use cluster::proto::{self, ProjectChanges};
use prost::Message as _;
use runs::diff::{FileChange, FileKind, FileVersion};
use sessions::HeapId;

use super::directory::is_plain_path;

/// A workspace's changes since its starting state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ChangeSet {
    /// The state of the workspace, if it is known.
    pub heap: Option<HeapId>,
    pub(super) changes: Vec<FileChange>,
}

impl ChangeSet {
    /// The changes that lead from `earlier` to this set, in path order.
    pub(super) fn since(&self, earlier: &Self) -> Vec<FileChange> {
        let reverted = earlier.changes.iter();
        let mut changes: BTreeMap<_, _> = reverted
            .map(|change| (&change.path, change.reversed()))
            .collect();
        for change in &self.changes {
            changes
                .entry(&change.path)
                .and_modify(|known| known.after.clone_from(&change.after))
                .or_insert_with(|| change.clone());
        }
        let changes = changes.into_values();
        changes
            .filter(|change| change.before != change.after)
            .collect()
    }
}

/// The result of an agent's applies and undos.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ApplyHistory {
    /// The changes that the project has received.
    pub applied: ChangeSet,
    /// What the latest apply or undo did to the project's files, in the order of writing.
    pub(super) written: Vec<FileChange>,
    /// `applied` before the latest apply, or `None` after an undo.
    pub(super) previous: Option<ChangeSet>,
}

/// Numbers the distinct contents, most of which occur in several lists.
#[derive(Default)]
struct Encoder<'a> {
    contents: Vec<Bytes>,
    numbers: HashMap<&'a [u8], u32>,
}

impl<'a> Encoder<'a> {
    fn version(&mut self, version: &'a FileVersion) -> Version {
        let number = self.numbers.entry(&version.bytes[..]).or_insert_with(|| {
            self.contents.push(version.bytes.clone());
            self.contents.len() as u32 - 1
        });
        Version {
            mode: version.kind.git_mode(),
            contents: *number,
        }
    }

    fn list(&mut self, changes: &'a [FileChange], heap: Option<HeapId>) -> ProjectChanges {
        let changes = changes.iter().map(|change| Change {
            path: change.path.clone(),
            before: change.before.as_ref().map(|side| self.version(side)),
            after: change.after.as_ref().map(|side| self.version(side)),
        });
        ProjectChanges {
            changes: changes.collect(),
            heap_id: HeapId::to_record(heap),
        }
    }
}

fn decode_list(list: ProjectChanges, contents: &[Bytes]) -> Option<ChangeSet> {
    let side = |version: Option<Version>| match version {
        None => Some(None),
        Some(version) => Some(Some(FileVersion {
            kind: FileKind::of_git_mode(version.mode)?,
            bytes: contents.get(version.contents as usize)?.clone(),
        })),
    };
    let changes = list.changes.into_iter().map(|change| {
        Some(FileChange {
            before: side(change.before)?,
            after: side(change.after)?,
            path: is_plain_path(&change.path).then_some(change.path)?,
        })
    });
    Some(ChangeSet {
        heap: HeapId::from_bytes(&list.heap_id),
        changes: changes.collect::<Option<_>>()?,
    })
}

impl ApplyHistory {
    /// The history after a refresh. The changes of the previous apply are relative to a base that no longer applies.
    pub fn without_undo(applied: ChangeSet) -> Self {
        Self {
            applied,
            ..Self::default()
        }
    }

    /// Whether there is an apply to take back.
    pub fn can_undo(&self) -> bool {
        self.previous.is_some()
    }

    pub fn encode(&self) -> Bytes {
        let mut encoder = Encoder::default();
        let previous = self.previous.as_ref();
        let stored = proto::ApplyHistory {
            applied: Some(encoder.list(&self.applied.changes, self.applied.heap)),
            written: Some(encoder.list(&self.written, None)),
            previous: previous.map(|set| encoder.list(&set.changes, set.heap)),
            contents: encoder.contents,
        };
        stored.encode_to_vec().into()
    }

    /// Returns `None` if the bytes are malformed.
    pub fn decode(bytes: Bytes) -> Option<Self> {
        let stored = proto::ApplyHistory::decode(bytes).ok()?;
        Some(Self {
            applied: decode_list(stored.applied?, &stored.contents)?,
            written: decode_list(stored.written?, &stored.contents)?.changes,
            previous: match stored.previous {
                Some(list) => Some(decode_list(list, &stored.contents)?),
                None => None,
            },
        })
    }
}
