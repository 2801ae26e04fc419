//! The replicated state: how it is computed, stored in sled, read, copied and replaced.
//!
//! `apply` holds the rules, which are pure and identical on all nodes. `store` holds the rows: a sled database at one
//! log position, plus later changes in memory. openraft drives `machine`, and all other code reads through `reader`.
//! `callers` indexes the API keys, `snapshot` defines the transfer format of a whole state, and `task_queue` tracks which
//! tasks run next. `row_watchers` wakes the readers that wait for one row. `command_policy` classifies
//! every command, and `erasure` defines what an erasure covers. `index` defines the local indexes, and `progress` lists
//! the long operations.

mod apply;
mod blob_changes;
mod callers;
mod command_policy;
mod contributors;
mod engine_index;
mod erasure;
mod hash;
mod history_events;
mod index;
mod level;
mod machine;
mod options;
mod progress;
mod raft_impl;
mod reader;
mod row_watchers;
mod session_record;
mod snapshot;
mod snapshot_file;
mod snapshots;
mod store;
mod table;
mod task_pause;
mod task_queue;
mod templates;

pub use self::apply::MOVE_NOTICE_BYTES_MAX;
pub use self::apply::{AGENT_DATA_BYTES_MAX, AGENT_EVENT_BYTES_MAX, NOTIFICATIONS_MAX};
pub use self::apply::{
    APPROVAL_OUTCOME_BYTES_MAX, APPROVAL_REASON_BYTES_MAX, CAPABILITIES_MAX, CODE_BYTES_MAX,
    DELTA_BYTES_MAX, ID_BYTES_MAX, LABELS_MAX, PACKS_MAX, REPLY_BYTES_MAX, REPORT_BYTES_MAX,
    SETTING_VALUE_BYTES_MAX, TAG_VALUE_BYTES_MAX, TASK_INPUT_BYTES_MAX, TASK_OPTIONS_BYTES_MAX,
    TASK_REQUEST_BYTES_MAX, TEXT_BYTES_MAX, are_host_lists, are_labels, open_approvals,
};
pub use self::apply::{CONNECTIONS_CALL, DETACHED_MAX, KEY_TTL_MS, PACKED_COMMITS_MAX, PURGED_MAX};
pub use self::apply::{OWNER_TEMPLATES_MAX, TEMPLATES_MAX};
pub use self::callers::CallerKeys;
pub use self::command_policy::{Archiving, CommandPolicy, LowDisk};
pub use self::engine_index::EngineIndex;
pub use self::hash::{MalformedHash, StateHash};
pub use self::history_events::InlineCommit;
pub use self::index::keys::TaskTerm;
pub use self::level::{Feature, LEVEL, LEVEL_MIN, command_level};
pub(crate) use self::level::{PREVIOUS_RELEASE, preferred_feature};
pub use self::machine::{SnapshotBuilder, StateMachine};
pub use self::options::StateOptions;
pub use self::progress::Operation;
pub use self::reader::{
    EngineCounts, ErasurePlan, HeapHolders, LiveTask, OpenApproval, PAGE_ROWS_MAX, Page, PurgePlan,
    PurgeScope, SessionMatch, SessionScan, SessionSearch, StateReader,
};
pub use self::snapshot::SnapshotBlobs;
pub(crate) use self::snapshot::read_snapshot;
pub use self::snapshot_file::{SnapshotFile, SnapshotWriter};
pub(crate) use self::store::RowVerdict;
pub use self::store::{CompactionStats, OpenError, SnapshotFault, StoreError};
pub use self::table::Table;
pub use self::task_pause::{RestoreHold, task_pause_command};
pub(crate) use self::task_queue::{
    Lane, NextTask, NextTasks, NodeIncarnation, QueuePosition, SlotsByOwner, batch_share,
};
pub use self::templates::TemplateIndex;
