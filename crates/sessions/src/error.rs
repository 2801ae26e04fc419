//! Errors of the session service, with their error codes and hints.

use std::sync::Arc;

use base::names::NAME_BYTES_MAX;
use cluster::architecture::Architecture;
use cluster::node::{ProposeError, ReadError};
use cluster::proto::{Reason, Refused as Refusal};
use cluster::state::StoreError;
use common::error_code::{CallerError, ErrorCode};
use common::hint::{Hint, HintName};
use common::util::record_file::FileError;
use stored_data::internal_error::{BrokenInvariant, RecordError};
use stored_data::quotas::{OverQuota, QuotaError};
use stored_data::{blobs, cluster_code, engines};
use supervisor::EngineId;

use super::{HeapId, PythonError};

/// The reason that a session operation failed. No run is committed in any of these cases, except possibly with
/// [`ProposeError::Unknown`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// This node runs without sessions.
    #[error("this node runs without sessions")]
    Off,
    /// The session name is invalid.
    #[error(
        "{}", name_fault(*.bytes)
    )]
    Name {
        /// The name's length in bytes.
        bytes: usize,
    },
    /// The name is that of a chat in Open WebUI, but the owner is not its person.
    #[error(
        "session names that start with `open-webui/` are reserved for the chats of Open WebUI's people"
    )]
    ChatName,
    /// A purge names a session that still exists.
    #[error("the session is not deleted: delete it before you purge it")]
    NotDeleted,
    /// A field of the request is invalid.
    #[error("`{field}` {reason}")]
    Field {
        /// The field's name.
        field: &'static str,
        /// The requirement that its value does not meet.
        reason: &'static str,
    },
    /// The session with this name does not have the id that the request expects.
    #[error("the session with that id was deleted or renamed; {name:?} is now a different session")]
    Replaced {
        /// The name.
        name: String,
    },
    /// A creation was repeated after its session was deleted or transferred.
    #[error("the session that this request created no longer exists; use a new idempotency key")]
    CreatedAndDeleted,
    /// The cursor does not come from a list in this order.
    #[error("the cursor is invalid; pass the `next_cursor` of a page with the same `order`")]
    Cursor,
    /// The requested page size is out of range.
    #[error("limit is {given}, but must be between 1 and {max}")]
    Limit {
        /// The requested page size.
        given: usize,
        /// The maximum page size.
        max: usize,
    },
    /// The session does not exist.
    #[error("there is no session {name:?}")]
    NotFound {
        /// The name.
        name: String,
    },
    /// A run would create a session in place of one that had allowlists.
    #[error(
        "there is no session {name:?}; the last one had `allow_net` or `allow_tools`, so a run does not create it again"
    )]
    NameClosed {
        /// The name.
        name: String,
    },
    /// The owner has no template with this name, and none is shared.
    #[error("there is no template {name:?}")]
    TemplateNotFound {
        /// The name.
        name: String,
    },
    /// Python code cannot run.
    #[error(transparent)]
    Python(#[from] PythonError),
    /// A session with this name already exists.
    #[error("session {name:?} already exists")]
    Exists {
        /// The name.
        name: String,
    },
    /// The heap does not exist or was garbage collected.
    #[error("there is no heap {heap}; it may have been garbage collected")]
    HeapNotFound {
        /// The heap.
        heap: HeapId,
    },
    /// A retry found its idempotency key, but the commit that held the reply no longer exists.
    #[error(
        "a run with this idempotency key was committed as heap {heap}, which has since been garbage collected with \
         its result; the code was not run again"
    )]
    ResultCollected {
        /// The heap that the earlier run produced.
        heap: HeapId,
    },
    /// No heap id starts with the prefix.
    #[error("there is no heap that begins with {digits}; it may have been garbage collected")]
    NoneBegins {
        /// The prefix.
        digits: String,
    },
    /// More than one heap id starts with the prefix.
    #[error("several heaps begin with {digits}; use a longer prefix")]
    SeveralBegin {
        /// The prefix.
        digits: String,
    },
    /// The session has no commit with this number.
    #[error("the session has no commit {number}; the last one is {last}")]
    NoSuchCommit {
        /// The requested commit number.
        number: u64,
        /// The number of the latest commit.
        last: u64,
    },
    /// A negative commit number reaches back further than the history.
    #[error("`commit`: -{count} is before the start; the session has {last} run{}", if *.last == 1 { "" } else { "s" })]
    BeforeStart {
        /// How many commits to go back.
        count: u64,
        /// The number of runs, without those of a template.
        last: u64,
    },
    /// A negative commit number reaches the runs that have rebuilt the session in a new engine.
    #[error(
        "`commit`: -{count} is before the session's move to a new engine; its earlier runs are in the reflog, so name one of those heaps"
    )]
    BeforeMove {
        /// How many commits to go back.
        count: u64,
    },
    /// The operation needs runs that the history limit has removed.
    #[error("the history was trimmed: the runs before run {first} no longer exist")]
    Trimmed {
        /// The number of the oldest retained run.
        first: u64,
    },
    /// The session's head is not the heap that the caller expected.
    #[error("the session's current heap does not match if_heap")]
    HeapMismatch,
    /// Another node runs the session now.
    #[error("another node has taken over the session")]
    Moved,
    /// This node is cut off from the rest of its cluster.
    #[error(
        "this node cannot reach its leader, a majority of the cluster or the bucket, and leaves its sessions to the other nodes"
    )]
    Isolated,
    /// Writes wait for the bucket, which this node cannot use.
    #[error(
        "nothing ran: the bucket is unavailable, and every write waits for it (--s3-durability commit)"
    )]
    ArchiveStalled,
    /// The leader declared this node down, and the node has not registered again yet.
    #[error("this node lost contact with the leader for longer than its lease, and is rejoining")]
    LeaseExpired,
    /// The session was reset during the run.
    #[error(
        "the session was reset while the run was in progress; the run's changes were discarded"
    )]
    Reset,
    /// The session was deleted during the run.
    #[error(
        "the session was deleted while the run was queued or in progress; the run's changes were discarded"
    )]
    Deleted,
    /// A run with the same idempotency key was interrupted and may have made external calls.
    #[error(
        "the run was interrupted and may have made external calls, so it is not retried automatically"
    )]
    MayHaveCalled,
    /// The run's task was cancelled or reassigned to another node.
    #[error(
        "the task was cancelled or reassigned to another node; the run's changes were discarded"
    )]
    TaskOver,
    /// The run would keep the changes of a waiting task out of the session.
    #[error(
        "nothing ran: task {task} is waiting in this session, and a run or a reset would keep its changes out of the session; \
         wait for the task, cancel it, or use a fork of the session"
    )]
    TaskWaiting {
        /// The task's id.
        task: String,
    },
    /// As [`Self::TaskWaiting`], but the state machine found the task, and does not name it.
    #[error(
        "nothing changed: a task has just begun to wait in this session; wait for the task, cancel it, or use a fork of the \
         session"
    )]
    TaskBeganWaiting,
    /// As [`Self::TaskWaiting`], but the task continues only when an operator allows it.
    #[error(
        "nothing ran: task {task} is paused in this session, because the cluster was restored; run `mcp-v8 admin tasks \
         resume`, end the task with `mcp-v8 task cancel --force`, or use a fork of the session"
    )]
    TaskHeld {
        /// The task's id.
        task: String,
    },
    /// The session is an agent's workspace.
    #[error(
        "the session is an agent's workspace: it cannot be changed while the agent runs, and cannot be renamed, \
         transferred or deleted while the agent exists"
    )]
    HeldByAgent,
    /// The reset would make an agent's diff revert the edits that a refresh brought.
    #[error(
        "an agent's workspace cannot be reset to a state before its last refresh: fork the agent at an earlier turn"
    )]
    BeforeRefresh,
    /// The wait for one of the node's permits timed out, or would have been too long.
    #[error("this node is busy with other {operations}")]
    Busy {
        /// The kind of operation, in the plural.
        operations: &'static str,
    },
    /// The session's run queue is full.
    #[error("{waiting_max} runs of this session are already waiting")]
    QueueFull {
        /// The maximum queue length.
        waiting_max: usize,
    },
    /// The idempotency key belongs to another request.
    #[error("the idempotency key was already used for a different request")]
    KeyReused,
    /// The session's engine cannot run on this node.
    #[error("the session's engine {engine} cannot run on this node: {reason}")]
    Engine {
        /// The engine's id, in hex.
        engine: String,
        /// A human-readable explanation.
        reason: Arc<str>,
    },
    /// The heap's engine belongs to another architecture than this node.
    #[error(
        "the heap was created on {required} and runs only there, but no {required} node is available"
    )]
    Architecture {
        /// The engine's architecture.
        required: Architecture,
    },
    /// The engine no longer accepts sessions.
    #[error("an operator has forbidden new sessions in this engine, or retired it")]
    EngineClosed,
    /// The engine runs no code until an operator resumes it.
    #[error("an operator has suspended engine {engine:.16}, so no code runs in it")]
    EngineSuspended {
        /// The engine's id, in hex.
        engine: String,
    },
    /// A commit's data is missing or corrupt, so its heap and later heaps cannot be opened.
    #[error("commit {heap} can't be restored: {reason}")]
    Damaged {
        /// The commit whose bytes are affected.
        heap: HeapId,
        /// A human-readable explanation.
        reason: Arc<str>,
    },
    /// The run's changes could not be made durable.
    #[error("the run's changes could not be stored: {reason}")]
    NotDurable {
        /// A human-readable explanation.
        reason: Arc<str>,
    },
    /// The file to import is not a valid session file.
    #[error(transparent)]
    File(#[from] FileError),
    /// The file to import is intact, but its heap cannot be restored.
    #[error("the file's commit {heap} can't be opened: {reason}")]
    Unfit {
        /// The commit.
        heap: HeapId,
        /// A human-readable explanation.
        reason: Arc<str>,
    },
    /// The file to import has a heap that the cluster already stores with fewer files.
    #[error(
        "heap {heap} exists here without some of this export's files, so one of the two copies was altered; \
         delete and purge the session that was imported earlier, or import into another cluster"
    )]
    ConflictingImport {
        /// The commit.
        heap: HeapId,
    },
    /// No process could be started, or the session's data is temporarily unreachable.
    #[error("the session is temporarily unavailable: {reason}")]
    Unavailable {
        /// A human-readable explanation.
        reason: Arc<str>,
    },
    /// The heap is too large to restore on this node.
    #[error(
        "the heap needs {mb} MiB, but this node can restore at most {mb_max} MiB (half of its memory limit)"
    )]
    TooLarge {
        /// The heap's size in MiB.
        mb: u64,
        /// The largest size that this node can restore, in MiB.
        mb_max: u64,
    },
    /// The owner has reached a quota.
    #[error(transparent)]
    OverQuota(#[from] OverQuota),
    /// The owner has used up its CPU time.
    #[error(transparent)]
    CpuQuota(#[from] QuotaError),
    /// The write failed, or its outcome is unknown.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// A linearizable read failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// This node's local state store failed.
    #[error("failed to read the cluster state: {reason}")]
    Store {
        /// A human-readable explanation.
        reason: Arc<str>,
    },
    /// A record cannot be decoded.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// The service has a bug.
    #[error(transparent)]
    Invariant(#[from] BrokenInvariant),
    /// The cluster refused for a reason that this version does not know.
    #[error("the cluster refused the write (reason {reason})")]
    Refused {
        /// The reason's numeric code in the protocol.
        reason: i32,
    },
}

/// Explains an invalid name. If its length is valid, it has a control character.
fn name_fault(bytes: usize) -> String {
    if (1..=NAME_BYTES_MAX).contains(&bytes) {
        "a session name must not contain control characters".to_owned()
    } else {
        format!("a session name must have 1 to {NAME_BYTES_MAX} bytes; this one has {bytes}")
    }
}

impl From<blobs::PinError> for Error {
    fn from(error: blobs::PinError) -> Self {
        match error {
            blobs::PinError::Propose(error) => error.into(),
            blobs::PinError::Busy => Self::Unavailable {
                reason: "the cluster is too busy for this import".into(),
            },
        }
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        let reason = error.to_string().into();
        Self::Store { reason }
    }
}

impl Error {
    /// Converts a command refusal to an error, for call sites that have no more specific mapping.
    pub fn refused(refusal: &Refusal, name: &str) -> Self {
        let name = || name.to_owned();
        match refusal.reason() {
            Reason::NotFound => Self::NotFound { name: name() },
            Reason::NameClosed => Self::NameClosed { name: name() },
            Reason::TaskWaiting => Self::TaskBeganWaiting,
            Reason::Exists => Self::Exists { name: name() },
            Reason::Fenced => Self::Moved,
            Reason::Conflict => Self::HeapMismatch,
            Reason::KeyReused => Self::KeyReused,
            Reason::HeldByAgent => Self::HeldByAgent,
            Reason::Quota => OverQuota::of(refusal).into(),
            Reason::WrongState => Self::EngineClosed,
            // Either the run took so long that its blobs were garbage collected, or the membership changed.
            Reason::NotDurable => Self::NotDurable {
                reason: "the cluster no longer has the required blobs".into(),
            },
            // The cluster has not registered this incarnation of the node yet.
            Reason::StaleIncarnation => ProposeError::NotMember.into(),
            Reason::Erasing => ProposeError::Erasing.into(),
            _ => Self::Refused {
                reason: refusal.reason,
            },
        }
    }

    /// Converts an error that occurred after a write was committed, such as a failure to read its result. The original
    /// error would tell the caller that nothing was done.
    pub(super) fn after_commit(self) -> Self {
        tracing::warn!(error = %self, "the result of a committed write cannot be read");
        ProposeError::Unknown.into()
    }

    /// Converts an error of the engine `id`.
    pub fn engine(id: EngineId, error: engines::Error) -> Self {
        match error {
            engines::Error::Propose(error) => error.into(),
            engines::Error::Read(error) => error.into(),
            engines::Error::State(error) => error.into(),
            engines::Error::Retired | engines::Error::Closed => Self::EngineClosed,
            engines::Error::Suspended => Self::EngineSuspended {
                engine: id.to_string(),
            },
            engines::Error::Architecture { required } => Self::Architecture { required },
            // A blob failure may be temporary, so do not report the engine as unusable.
            engines::Error::Blobs(error) => Self::Unavailable {
                reason: error.to_string().into(),
            },
            error => Self::Engine {
                engine: id.to_string(),
                reason: error.to_string().into(),
            },
        }
    }

    /// Converts a failure to store a blob.
    pub fn not_durable(error: blobs::Error) -> Self {
        match error {
            blobs::Error::Propose(error) => error.into(),
            blobs::Error::OverQuota(error) => error.into(),
            error => Self::NotDurable {
                reason: error.to_string().into(),
            },
        }
    }
}

impl CallerError for Error {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Off => ErrorCode::SessionsOff,
            Self::ChatName => ErrorCode::Forbidden,
            Self::Name { .. }
            | Self::Field { .. }
            | Self::NotDeleted
            | Self::BeforeStart { .. }
            | Self::BeforeMove { .. }
            | Self::Cursor
            | Self::Limit { .. }
            | Self::SeveralBegin { .. }
            | Self::File(_)
            | Self::ConflictingImport { .. }
            | Self::Unfit { .. } => ErrorCode::InvalidRequest,
            Self::NotFound { .. }
            | Self::NameClosed { .. }
            | Self::Replaced { .. }
            | Self::CreatedAndDeleted
            | Self::Deleted => ErrorCode::SessionNotFound,
            Self::TemplateNotFound { .. } => ErrorCode::TemplateNotFound,
            Self::Python(error) => error.code(),
            Self::Exists { .. } => ErrorCode::SessionExists,
            Self::HeapNotFound { .. }
            | Self::NoneBegins { .. }
            | Self::NoSuchCommit { .. }
            | Self::Trimmed { .. } => ErrorCode::HeapNotFound,
            Self::HeapMismatch | Self::Reset => ErrorCode::HeapMismatch,
            Self::Moved => ErrorCode::SessionMoved,
            Self::Isolated | Self::LeaseExpired => ErrorCode::NoLeader,
            Self::TaskWaiting { .. } | Self::TaskBeganWaiting | Self::TaskHeld { .. } => {
                ErrorCode::SessionWaiting
            }
            Self::TaskOver => ErrorCode::Cancelled,
            Self::HeldByAgent | Self::BeforeRefresh => ErrorCode::AgentState,
            Self::ResultCollected { .. } => ErrorCode::RunInterrupted,
            Self::MayHaveCalled => ErrorCode::OutcomeUnknown,
            Self::Busy { .. } | Self::QueueFull { .. } => ErrorCode::QueueFull,
            Self::CpuQuota(error) => error.code(),
            Self::OverQuota(error) => error.code(),
            Self::KeyReused => ErrorCode::IdempotencyConflict,
            Self::Engine { .. } | Self::Architecture { .. } | Self::EngineClosed => {
                ErrorCode::EngineUnavailable
            }
            Self::EngineSuspended { .. } => ErrorCode::EngineSuspended,
            Self::Damaged { .. } => ErrorCode::HeapDamaged,
            Self::NotDurable { .. } => ErrorCode::NotDurable,
            Self::Unavailable { .. } | Self::ArchiveStalled => ErrorCode::Unavailable,
            Self::TooLarge { .. } => ErrorCode::HeapTooLarge,
            Self::Propose(error) => cluster_code::of_write(error, ErrorCode::Internal),
            Self::Read(error) => cluster_code::of_read(error),
            Self::Store { .. } | Self::Record(_) | Self::Invariant(_) | Self::Refused { .. } => {
                ErrorCode::Internal
            }
        }
    }

    fn hint(&self) -> Option<Hint> {
        match self {
            Self::File(_) | Self::Unfit { .. } => {
                Some("export the session again; truncated or modified files are rejected".into())
            }
            Self::Trimmed { .. } => {
                Some("use a later run; a tag protects a heap from the limit in the [history] table".into())
            }
            Self::EngineClosed => Some("`mcp-v8 admin engines list` shows the engines' states; `mcp-v8 session migrate` and `mcp-v8 template \
                 rebuild` move a session or template to the current engine".into()),
            Self::MayHaveCalled => Some("check the session and the effects of any external calls before you retry with a new idempotency key".into()),
            Self::Architecture { .. } => Some("add a node of that architecture, or move the session to this one with `mcp-v8 session migrate`".into()),
            Self::NameClosed { .. } => Some(HintName::CreateSession.into()),
            Self::ChatName => Some("use another name; an admin reaches a chat under the owner that `mcp-v8 session list` shows for it".into()),
            Self::Busy { .. } => Some("nothing was changed: send fewer at once, and retry".into()),
            Self::Python(error) => error.hint(),
            _ => hint(self.code()),
        }
    }

    fn retry_after_ms(&self) -> Option<u64> {
        match self {
            Self::OverQuota(error) => error.retry_after_ms(),
            Self::CpuQuota(error) => error.retry_after_ms(),
            _ => self.code().retryable().then_some(1000),
        }
    }

    fn field(&self) -> Option<&'static str> {
        match self {
            Self::Name { .. } | Self::ChatName | Self::NotDeleted => Some("session"),
            Self::Field { field, .. } => Some(*field),
            Self::BeforeStart { .. } | Self::BeforeMove { .. } => Some("commit"),
            Self::Cursor => Some("cursor"),
            Self::Limit { .. } => Some("limit"),
            Self::HeapMismatch => Some("if_heap"),
            _ => None,
        }
    }
}

/// The hint for a full disk.
pub const DISK_FULL_HINT: &str = "an operator must free disk space or lower --disk-free-min-mb; to free space, \
    delete sessions, tasks or tags and then run `mcp-v8 admin reclaim`";

/// Returns the hint for a session error code.
pub fn hint(code: ErrorCode) -> Option<Hint> {
    let text = match code {
        ErrorCode::SessionsOff => {
            "omit `session` and `heap`, or start the node without --stateless"
        }
        ErrorCode::SessionNotFound => return Some(HintName::ListSessions.into()),
        ErrorCode::TemplateNotFound => return Some(HintName::ListTemplates.into()),
        ErrorCode::PythonOff => "use JavaScript, or ask an operator to enable Python",
        ErrorCode::PythonUnavailable => "nothing ran: retry later; JavaScript is not affected",
        ErrorCode::SessionExists => "choose another name, or delete the existing session first",
        ErrorCode::AgentState => "wait for the agent, cancel it, or work in a fork of the session",
        ErrorCode::SessionWaiting => return Some(HintName::CancelOrFork.into()),
        ErrorCode::HeapNotFound => return Some(HintName::ListHeaps.into()),
        ErrorCode::HeapMismatch => "read the session's current state, then decide whether to retry",
        ErrorCode::QueueFull => "nothing ran: retry when the pending runs have finished",
        ErrorCode::IdempotencyConflict => {
            "use a new key for a new request, or repeat the first request unchanged"
        }
        ErrorCode::EngineUnavailable => {
            "`mcp-v8 admin engines list` shows the known engines and whether they are stored"
        }
        ErrorCode::EngineSuspended => {
            "the saved state is intact: move it to the current engine with `mcp-v8 session migrate` or `mcp-v8 template \
             rebuild`, or ask an operator to run `mcp-v8 admin engines resume`"
        }
        ErrorCode::HeapDamaged => return Some(HintName::OpenEarlierHeap.into()),
        ErrorCode::HeapTooLarge => return Some(HintName::OpenSmallerHeap.into()),
        ErrorCode::DiskFull => DISK_FULL_HINT,
        ErrorCode::OlderMember => {
            "nothing was written: upgrade all nodes to the same version; `mcp-v8 admin status` shows their versions"
        }
        ErrorCode::OutcomeUnknown => {
            "check the session: the run was either fully committed or not at all; a retry with the same \
             idempotency_key returns a committed result, or run_interrupted if a lost run may have had side effects"
        }
        ErrorCode::RunInterrupted => {
            "check the effects of the earlier run; to run the code again, use a new idempotency key"
        }
        ErrorCode::QuotaExceeded => return Some(HintName::ShowQuotas.into()),
        ErrorCode::Internal => "see the node's log for details",
        code if code.retryable() => "nothing was committed: retry the request in a moment",
        _ => return None,
    };
    Some(text.into())
}
