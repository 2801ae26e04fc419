//! The state's tables and the encoding of their row keys.
//!
//! All rows share one ordered key space: a table number followed by the key within that table. Table numbers and key
//! layouts are stored on disk and in snapshots, so they must never change meaning.

use base::names::Name;
use bytes::{BufMut as _, Bytes, BytesMut};
use sha2::{Digest as _, Sha256};

/// The key of the store's own header, which belongs to no table and does not count as a row.
pub(super) const HEADER_KEY: [u8; 1] = [0];

/// A table of the state. Its number is the first byte of each of its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Table {
    /// Singleton rows, such as the membership and the next node id.
    Meta = 1,
    /// Nodes by id.
    Nodes = 2,
    /// Node ids by name.
    NodeNames = 3,
    /// Settings by name.
    Settings = 4,
    /// Tags by name.
    Tags = 5,
    /// Engines by id.
    Engines = 6,
    /// Blobs by hash.
    Blobs = 7,
    /// Sessions by id.
    Sessions = 8,
    /// Session ids by name.
    SessionNames = 9,
    /// Commits by heap.
    Commits = 10,
    /// Unused: a session's history is the chain of its heaps.
    SessionCommits = 11,
    /// Images by heap.
    Images = 12,
    /// Tasks by id.
    Tasks = 13,
    /// Unfinished tasks by state and due time.
    LiveTasks = 14,
    /// The result recorded for each idempotency key.
    IdempotencyKeys = 15,
    /// Idempotency keys by creation time.
    IdempotencyAges = 16,
    /// Deduplication state of each proposer (a node incarnation).
    SettlementSessions = 17,
    /// Replies to proposals that their proposer may still resend.
    Settlements = 18,
    /// Unreferenced heaps, by the time they became unreferenced.
    LooseHeaps = 19,
    /// Unreferenced blobs, by the time they became unreferenced.
    LooseBlobs = 20,
    /// Finished tasks by end time.
    EndedTasks = 21,
    /// All tasks, newest first.
    NewestTasks = 22,
    /// Tags by the heap that they point at.
    HeapTags = 23,
    /// The heaps that sessions were at before being moved or deleted, by session name, newest first.
    LeftHeaps = 24,
    /// Index of `LeftHeaps` by time.
    LeftHeapAges = 25,
    /// API keys by name.
    Keys = 26,
    /// Resource usage by owner.
    Owners = 27,
    /// Tasks by owner, newest first. Excludes the tasks of `admin`.
    OwnerTasks = 28,
    /// Cached registry packages by id.
    Packages = 29,
    /// Packages by the index of the log entry that last stored them.
    PackageAges = 30,
    /// The task of each open approval, oldest first.
    OpenApprovals = 31,
    /// Agents by id.
    Agents = 32,
    /// The events of agents' conversations, by agent and number.
    AgentEvents = 33,
    /// Agents newest first: once in the list of all, and once in the list of their owner.
    NewestAgents = 34,
    /// Templates by name.
    Templates = 35,
    /// The undelivered events of the agents' webhook, oldest first.
    AgentNotifications = 36,
}

impl Table {
    /// All tables, in numeric order.
    pub const ALL: [Self; 36] = [
        Self::Meta,
        Self::Nodes,
        Self::NodeNames,
        Self::Settings,
        Self::Tags,
        Self::Engines,
        Self::Blobs,
        Self::Sessions,
        Self::SessionNames,
        Self::Commits,
        Self::SessionCommits,
        Self::Images,
        Self::Tasks,
        Self::LiveTasks,
        Self::IdempotencyKeys,
        Self::IdempotencyAges,
        Self::SettlementSessions,
        Self::Settlements,
        Self::LooseHeaps,
        Self::LooseBlobs,
        Self::EndedTasks,
        Self::NewestTasks,
        Self::HeapTags,
        Self::LeftHeaps,
        Self::LeftHeapAges,
        Self::Keys,
        Self::Owners,
        Self::OwnerTasks,
        Self::Packages,
        Self::PackageAges,
        Self::OpenApprovals,
        Self::Agents,
        Self::AgentEvents,
        Self::NewestAgents,
        Self::Templates,
        Self::AgentNotifications,
    ];

    /// Returns the table that a key belongs to, or `None` if this version has no such table.
    pub fn of(key: &[u8]) -> Option<Self> {
        let number = usize::from(*key.first()?);
        Self::ALL.get(number.checked_sub(1)?).copied()
    }

    /// Returns the table's number.
    pub const fn number(self) -> u8 {
        self as u8
    }

    /// Builds a row key from the table number followed by `parts`.
    pub(super) fn key(self, parts: &[&[u8]]) -> Bytes {
        let size = parts.iter().map(|part| part.len()).sum::<usize>();
        let mut key = BytesMut::with_capacity(1 + size);
        key.put_u8(self.number());
        for part in parts {
            key.put_slice(part);
        }
        key.freeze()
    }

    /// Returns the exclusive upper bound of the table's keys.
    pub(super) fn end(self) -> Bytes {
        Bytes::copy_from_slice(&[self.number() + 1])
    }
}

/// Returns the exclusive upper bound of the keys that start with `prefix`. Panics if all of its bytes are 0xff.
pub(super) fn end_of_prefix(prefix: &[u8]) -> Bytes {
    let kept = prefix
        .iter()
        .rposition(|byte| *byte != u8::MAX)
        .expect("a key starts with its table number");
    let mut end = prefix[..=kept].to_vec();
    end[kept] += 1;
    end.into()
}

/// The key of the membership.
pub(super) fn membership() -> Bytes {
    Table::Meta.key(&[b"membership"])
}

/// The key of an empty row that exists once any session has been created with its own idle timeout.
pub(super) fn idle_timeouts_used() -> Bytes {
    Table::Meta.key(&[b"idle_timeouts_used"])
}

/// The scope of the idempotency keys that create sessions.
pub(super) const SESSION_CREATION_SCOPE: &[u8] = b"session";

/// The prefix of the scope of a run's marker.
const MARKER_PREFIX: &[u8] = b"\0marker";

/// The key of the unfinished erasures. Every write reads it, so it is not allocated.
pub(super) fn pending_erasures() -> Bytes {
    Bytes::from_static(b"\x01pending-erasures")
}

/// The prefix of the records of finished erasures.
pub(super) fn finished_erasures() -> Bytes {
    Table::Meta.key(&[b"erasure/"])
}

/// The key of a finished erasure's record.
pub(super) fn finished_erasure(id: u64) -> Bytes {
    [&finished_erasures()[..], &id.to_be_bytes()]
        .concat()
        .into()
}

/// The key of the next node id.
pub(super) fn next_node() -> Bytes {
    Table::Meta.key(&[b"next_node"])
}

/// The key of the highest feature level applied.
pub(super) fn level() -> Bytes {
    Table::Meta.key(&[b"level"])
}

/// A node's key.
pub(super) fn node(id: u64) -> Bytes {
    Table::Nodes.key(&[&id.to_be_bytes()])
}

/// The key that maps a node name to its id.
pub(super) fn node_name(name: &str) -> Bytes {
    Table::NodeNames.key(&[name.as_bytes()])
}

/// A setting's key.
pub(super) fn setting(name: &str) -> Bytes {
    Table::Settings.key(&[name.as_bytes()])
}

/// The key of the login to an MCP server.
pub(super) fn server_login(name: &str) -> Bytes {
    Table::Meta.key(&[b"server-login/", name.as_bytes()])
}

/// A tag's key.
pub(super) fn tag(name: &str) -> Bytes {
    Table::Tags.key(&[name.as_bytes()])
}

/// The prefix of the tags that point at a heap.
pub(super) fn heap_tags(heap: &[u8]) -> Bytes {
    let length = u8::try_from(heap.len()).expect("id length is bounded");
    Table::HeapTags.key(&[&[length], heap])
}

/// A tag's key in the index of tags by heap.
pub(super) fn heap_tag(heap: &[u8], name: &str) -> Bytes {
    [&heap_tags(heap)[..], name.as_bytes()].concat().into()
}

/// A template's key.
pub(super) fn template(name: &str) -> Bytes {
    Table::Templates.key(&[name.as_bytes()])
}

/// An engine's key.
pub(super) fn engine(id: &[u8]) -> Bytes {
    Table::Engines.key(&[id])
}

/// A blob's key.
pub(super) fn blob(hash: &[u8]) -> Bytes {
    Table::Blobs.key(&[hash])
}

/// A package's key.
pub(super) fn package(id: &[u8]) -> Bytes {
    Table::Packages.key(&[id])
}

/// A package's key in the eviction-order index.
pub(super) fn package_age(index: u64, id: &[u8]) -> Bytes {
    Table::PackageAges.key(&[&index.to_be_bytes(), id])
}

/// The key of the total accounted size of all packages.
pub(super) fn packages_bytes() -> Bytes {
    Table::Meta.key(&[b"packages_bytes"])
}

/// A session's key.
pub(super) fn session(id: &[u8]) -> Bytes {
    Table::Sessions.key(&[id])
}

/// The key that maps a session name to its id.
pub(super) fn session_name(name: &str) -> Bytes {
    Table::SessionNames.key(&[name.as_bytes()])
}

/// The prefix of an owner's closed session names. The row with this key has the next slot of their ring.
pub(super) fn closed_names(owner: &str) -> Bytes {
    Table::Meta.key(&[b"closed-name/", owner.as_bytes(), &[0]])
}

/// The key of a slot in the ring of an owner's closed names. Its value is a [`closed_name`] key.
pub(super) fn closed_name_slot(owner: &str, slot: u64) -> Bytes {
    [&closed_names(owner)[..], &slot.to_be_bytes()[..]]
        .concat()
        .into()
}

/// The key of a row that exists while the last session of this name had allowlists. Its value is the name's slot. The
/// key holds a hash, so that it can outlive the erasure of that session.
pub(super) fn closed_name(name: &str) -> Bytes {
    let owner = Name::from_stored(name).owner().to_owned();
    let hash: [u8; 32] = Sha256::digest(name).into();
    [&closed_names(&owner)[..], &hash[..16]].concat().into()
}

/// A commit's key.
pub(super) fn commit(heap: &[u8]) -> Bytes {
    Table::Commits.key(&[heap])
}

/// The key that marks a history pack as holding payloads of deleted commits.
pub(super) fn sparse_pack(hash: &[u8]) -> Bytes {
    Table::Meta.key(&[b"sparse-pack/", hash])
}

/// The prefix of the previous heaps of sessions with this name.
pub(super) fn left_heaps(name: &str) -> Bytes {
    left_heaps_with_prefix(name, name.len())
}

/// The key prefix of the previous heaps of all names that start with `prefix` and are `name_bytes` long.
pub(super) fn left_heaps_with_prefix(prefix: &str, name_bytes: usize) -> Bytes {
    let length = u16::try_from(name_bytes).expect("name length is bounded");
    Table::LeftHeaps.key(&[&length.to_be_bytes(), prefix.as_bytes()])
}

/// The key of the heap that a session was moved away from by the log entry at `index`.
pub(super) fn left_heap(name: &str, index: u64) -> Bytes {
    let newest_first = (u64::MAX - index).to_be_bytes();
    [&left_heaps(name)[..], &newest_first].concat().into()
}

/// The expiry-index key of a `LeftHeaps` row.
pub(super) fn left_heap_age(left_ms: u64, key: &[u8]) -> Bytes {
    Table::LeftHeapAges.key(&[&left_ms.to_be_bytes(), &key[1..]])
}

/// An image's key.
pub(super) fn image(heap: &[u8]) -> Bytes {
    Table::Images.key(&[heap])
}

/// A task's key.
pub(super) fn task(id: &str) -> Bytes {
    Table::Tasks.key(&[id.as_bytes()])
}

/// The key of the task counters.
pub(super) fn task_counts() -> Bytes {
    Table::Meta.key(&[b"task_counts"])
}

/// A task's key in the index of finished tasks.
pub(super) fn ended_task(since_ms: u64, id: &str) -> Bytes {
    Table::EndedTasks.key(&[&since_ms.to_be_bytes(), id.as_bytes()])
}

/// A task's key in the newest-first index of all tasks.
pub(super) fn newest_task(created_ms: u64, id: &str) -> Bytes {
    Table::NewestTasks.key(&[&(u64::MAX - created_ms).to_be_bytes(), id.as_bytes()])
}

/// A task's key in the index of unfinished tasks.
pub(super) fn live_task(state: u8, run_at_ms: u64, id: &str) -> Bytes {
    Table::LiveTasks.key(&[&[state], &run_at_ms.to_be_bytes(), id.as_bytes()])
}

/// An approval's key in the index of open approvals. A log entry changes one task, so the key is unique.
pub(super) fn open_approval(index: u64, call: u32) -> Bytes {
    Table::OpenApprovals.key(&[&index.to_be_bytes(), &call.to_be_bytes()])
}

/// The prefix of the tasks of an owner.
pub(super) fn owner_tasks(owner: &str) -> Bytes {
    let length = u8::try_from(owner.len()).expect("owner length is bounded");
    Table::OwnerTasks.key(&[&[length], owner.as_bytes()])
}

/// A task's key in its owner's newest-first index.
pub(super) fn owner_task(owner: &str, created_ms: u64, id: &str) -> Bytes {
    let newest_first = (u64::MAX - created_ms).to_be_bytes();
    [&owner_tasks(owner)[..], &newest_first, id.as_bytes()]
        .concat()
        .into()
}

/// An agent's key.
pub(super) fn agent(id: &str) -> Bytes {
    Table::Agents.key(&[id.as_bytes()])
}

/// The key of the reservation of a workspace, by the session's stored name.
pub(super) fn workspace_reservation(name: &str) -> Bytes {
    Table::Meta.key(&[b"workspace/", name.as_bytes()])
}

/// The key of an agent's event.
pub(super) fn agent_event(id: &str, number: u64) -> Bytes {
    Table::AgentEvents.key(&[id.as_bytes(), &[0], &number.to_be_bytes()])
}

/// The prefix of the newest-first list of one owner's agents, or of all agents.
pub(super) fn newest_agents(owner: Option<&str>) -> Bytes {
    match owner {
        None => Table::NewestAgents.key(&[&[0]]),
        Some(owner) => Table::NewestAgents.key(&[&[1], owner.as_bytes(), &[0]]),
    }
}

/// An agent's key in a newest-first list.
pub(super) fn newest_agent(owner: Option<&str>, created_ms: u64, id: &str) -> Bytes {
    let newest_first = (u64::MAX - created_ms).to_be_bytes();
    [&newest_agents(owner)[..], &newest_first, id.as_bytes()]
        .concat()
        .into()
}

/// The key of an event of the agents' webhook.
pub(super) fn agent_notification(number: u64) -> Bytes {
    Table::AgentNotifications.key(&[&number.to_be_bytes()])
}

/// The row key of an API key.
pub(super) fn api_key(name: &str) -> Bytes {
    Table::Keys.key(&[name.as_bytes()])
}

/// The key of an owner's usage record.
pub(super) fn owner(name: &str) -> Bytes {
    Table::Owners.key(&[name.as_bytes()])
}

/// Extracts the task id from a `LiveTasks` key.
pub(super) fn live_task_id(key: &[u8]) -> Option<&str> {
    // Skip the table number (1 byte), the state (1) and the time (8).
    std::str::from_utf8(key.get(10..)?).ok()
}

/// The row key of an idempotency key. Length prefixes keep different inputs from colliding. A principal that acts for
/// several owners has separate keys for each. Keys of `admin` (the empty owner) keep the layout that predates owners.
pub(super) fn idempotency_key(principal: &str, owner: &str, scope: &[u8], key: &str) -> Bytes {
    let principal = match owner {
        "" => principal.to_owned(),
        // Names cannot contain control characters, so the separator is unambiguous.
        owner => format!("{owner}\u{1}{principal}"),
    };
    let principal_length = u16::try_from(principal.len()).expect("principal length is bounded");
    let scope_length = u16::try_from(scope.len()).expect("scope length is bounded");
    Table::IdempotencyKeys.key(&[
        &principal_length.to_be_bytes(),
        principal.as_bytes(),
        &scope_length.to_be_bytes(),
        scope,
        key.as_bytes(),
    ])
}

/// The row key of a run's marker. The prefix separates it from the key's result.
pub(super) fn run_marker(principal: &str, owner: &str, scope: &[u8], key: &str) -> Bytes {
    idempotency_key(principal, owner, &[MARKER_PREFIX, scope].concat(), key)
}

/// Extracts the owner and the scope from the row key of an idempotency key or a run's marker.
pub(super) fn idempotency_parts(key: &[u8]) -> Option<(&str, &[u8])> {
    fn split_field(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
        let (length, rest) = bytes.split_first_chunk::<2>()?;
        rest.split_at_checked(usize::from(u16::from_be_bytes(*length)))
    }
    let (principal, rest) = split_field(key.get(1..)?)?;
    let (scope, _) = split_field(rest)?;
    let qualified = std::str::from_utf8(principal).ok()?.split_once('\u{1}');
    let owner = qualified.map_or("", |(owner, _)| owner);
    Some((owner, scope.strip_prefix(MARKER_PREFIX).unwrap_or(scope)))
}

/// The expiry-index key of an idempotency key.
pub(super) fn idempotency_age(created_ms: u64, key: &[u8]) -> Bytes {
    Table::IdempotencyAges.key(&[&created_ms.to_be_bytes(), &key[1..]])
}

/// The prefix of the proposer rows of all incarnations of a node.
pub(super) fn settlement_sessions(node: u64) -> Bytes {
    Table::SettlementSessions.key(&[&node.to_be_bytes()])
}

/// The key of a proposer's deduplication state.
pub(super) fn settlement_session(node: u64, incarnation: u64) -> Bytes {
    Table::SettlementSessions.key(&[&node.to_be_bytes(), &incarnation.to_be_bytes()])
}

/// The key of the stored reply to a proposal.
pub(super) fn settlement(node: u64, incarnation: u64, sequence: u64) -> Bytes {
    Table::Settlements.key(&[
        &node.to_be_bytes(),
        &incarnation.to_be_bytes(),
        &sequence.to_be_bytes(),
    ])
}

/// A heap's key in the index of unreferenced heaps.
pub(super) fn unreferenced_heap(since_ms: u64, heap: &[u8]) -> Bytes {
    Table::LooseHeaps.key(&[&since_ms.to_be_bytes(), heap])
}

/// A blob's key in the index of unreferenced blobs.
pub(super) fn unreferenced_blob(since_ms: u64, hash: &[u8]) -> Bytes {
    Table::LooseBlobs.key(&[&since_ms.to_be_bytes(), hash])
}

/// The key of the total size of an owner's unreferenced blobs.
pub(super) fn garbage_bytes(owner: &str) -> Bytes {
    Table::Meta.key(&[b"garbage-bytes/", owner.as_bytes()])
}

/// The key of the pins of imports and backups.
pub(super) fn import_pins() -> Bytes {
    Table::Meta.key(&[b"import-pins"])
}

/// The key of the latest fence against concurrent stores of blobs.
pub(super) fn blob_fence() -> Bytes {
    Table::Meta.key(&[b"blob-fence"])
}

/// A blob's key in the index of an owner's unreferenced blobs.
pub(super) fn garbage_blob(owner: &str, hash: &[u8]) -> Bytes {
    Table::Meta.key(&[b"garbage/", owner.as_bytes(), &[0], hash])
}

/// Splits a key of a time-ordered table into its timestamp and the remaining bytes.
pub(super) fn time_of(key: &[u8]) -> Option<(u64, &[u8])> {
    let (time, rest) = key.get(1..)?.split_first_chunk()?;
    Some((u64::from_be_bytes(*time), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_numbers_match_positions() {
        for (index, table) in Table::ALL.into_iter().enumerate() {
            assert_eq!(usize::from(table.number()), index + 1);
            assert_eq!(Table::of(&table.key(&[b"x"])), Some(table));
        }
        assert_eq!(Table::of(&HEADER_KEY), None);
        let after = u8::try_from(Table::ALL.len() + 1).expect("the table count fits in a u8");
        assert_eq!(Table::of(&[after]), None);
        assert_eq!(Table::of(&[]), None);
    }

    #[test]
    fn end_of_prefix_bounds_its_keys() {
        assert_eq!(end_of_prefix(&[5, 1]), &[5, 2][..]);
        assert_eq!(end_of_prefix(&[5, 0xff, 0xff]), &[6][..]);
        assert_eq!(end_of_prefix(&[5]), Table::Tags.end());
    }

    #[test]
    fn idempotency_key_parts_do_not_collide() {
        assert_ne!(
            idempotency_key("a", "", b"bc", "d"),
            idempotency_key("ab", "", b"c", "d")
        );
        assert_ne!(
            idempotency_key("a", "", b"b", "cd"),
            idempotency_key("a", "", b"bc", "d")
        );
    }
}
