//! JSON bodies for sessions and their commit history.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::config::HostEntry;
use common::util::raw_json;
use egress::CallRecord;
use runs::run::{Allowlists, LimitOverrides, Status, StoredReply};
use runs::workspace::Picture;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sessions::{Commit, CommitPage, HeapId, Point, SessionInfo, SessionOptions, SessionPage};
use utoipa::ToSchema;

use super::{ErrorBody, rfc3339};

/// A session: JavaScript state that persists between runs.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({
    "name": "agent-7",
    "session_id": "00112233445566778899aabbccddeeff",
    "heap": "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08",
    "commits": 12,
    "engine": "1b4f0e9851971998e732078544c96b36c3d01cedf7caa332359d6f1d83567014",
    "node": "n2",
    "restore_bytes": 48211,
    "created_at": "2026-01-02T03:04:05.678Z"
}))]
pub struct SessionBody {
    /// The session name.
    pub name: String,
    /// The owner. Absent for `admin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub belongs_to: Option<String>,
    /// The immutable session id.
    pub session_id: String,
    /// The current heap. Absent before the first run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heap: Option<String>,
    /// The number of runs up to that heap.
    pub commits: u64,
    /// The worker version that created the session and must run it.
    pub engine: String,
    /// The node that runs the session, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The labels.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The session is deleted once it has been unused for this many seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle_secs: Option<u64>,
    /// Whether a process is ready for the next run. Lists report this only for the responding node's sessions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warm: Option<bool>,
    /// Bytes that a node must read to restore the session: its last image and later deltas. Absent in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_bytes: Option<u64>,
    /// The heap that this session, or the one it replaced, had before this request. Reset to it to undo.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left: Option<String>,
    /// Host allowlists; the code can reach only hosts that are in every list. Absent if only the node's rules apply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow_net: Vec<Vec<String>>,
    /// Tool allowlists; the code can call only tools that are in every list. With `allow_net` alone, it can call none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow_tools: Vec<Vec<String>>,
    /// Whether `/tmp` and the home directory of commands persist. Absent if the node's default applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub persist_tmp: Option<bool>,
    /// When it was created (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub created_at: String,
    /// When it was last run, written to or reset, or else created (RFC 3339, UTC).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub last_used_at: Option<String>,
    /// The stored size of all its runs' changes to memory and files. Present in lists with `sizes=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub history_bytes: Option<u64>,
    /// Warnings about a new fork, such as a package that will repeat its random ids.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(skip)]
    pub warnings: Vec<String>,
}

/// A page of sessions. By default they are sorted bytewise by name, and admins see their own first.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct SessionListBody {
    /// The sessions.
    pub sessions: Vec<SessionBody>,
    /// Pass as `cursor` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// One run in a session's history.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct CommitBody {
    /// The resulting heap.
    pub heap: String,
    /// The starting heap. Absent for the first run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// The run's position in the history, from 1.
    pub number: u64,
    /// The code that ran.
    pub code: String,
    /// The language given in the request.
    pub language: String,
    /// How the run ended.
    pub status: Status,
    /// The result as JSON, if any.
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "serde_json::Value")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub result: Option<Arc<RawValue>>,
    /// The run's `input`.
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "serde_json::Value")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub input: Option<Arc<RawValue>>,
    /// The limits that the request overrode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<LimitOverrides>,
    /// The result as a console would print it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub result_text: Option<Arc<str>>,
    /// The result, if it is image data and the request has `pictures=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub picture: Option<Picture>,
    /// Each image separately, if there are several and the request has `pictures=true`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(skip)]
    pub pictures: Vec<Picture>,
    /// The sizes of the files that the run returned, by path. `/api/sessions/{name}/runs/{run}/files/{path}` serves them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub returned_files: BTreeMap<String, u64>,
    /// The name in `returned_files` of a result that is a `File`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result_file: Option<String>,
    /// The exit code of a `bash` run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// Why the run failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorBody>,
    /// The console output.
    pub output: String,
    /// Whether the run made external calls, which rerunning it would repeat.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub called_out: bool,
    /// Up to 100 of the run's external calls.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<CallRecord>,
    /// Whether the replies to those calls are stored. Pass the heap as `replies_of` to replay them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replies_kept: bool,
    /// Whether the run's external files or packages are stored. Pass the heap as `replies_of` to reuse them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub files_kept: bool,
    /// The task that this is a step of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step_of: Option<String>,
    /// The stored size of the run's changes, in bytes.
    pub delta_bytes: u64,
    /// The commit time (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub committed_at: String,
}

/// A page of session history, newest first.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct CommitListBody {
    /// The runs.
    pub commits: Vec<CommitBody>,
    /// Pass as `cursor` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// A session to create.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"name": "what-if", "from": "agent-7", "commit": 11}))]
pub struct CreateSessionBody {
    /// The name: 1 to 256 bytes without control characters. Default: a random name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 256)]
    pub name: Option<String>,
    /// The session or task step to fork. Without `from` or `heap`, the session starts from its template or empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<super::ForkedFrom>,
    /// The id that the session in `from` must have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(pattern = "^[0-9a-f]{32}$")]
    pub from_session_id: Option<String>,
    /// The heap to start from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heap: Option<String>,
    /// The template to start from; `""` for none. Defaults to the template `default`, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<String>,
    /// With `from`, start after this many runs; 0 is the state in which the session began, with its template or
    /// Python, and -1 is before the last run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<i64>,
    /// Limits the session to these of the hosts that the nodes and `from` allow, in `--allow-net` syntax; `[]` allows
    /// none. Permanent, and inherited by forks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_net: Option<Vec<String>>,
    /// Limits the session to these MCP servers and tools, such as `github` or `slack.post_*`. Defaults to all, or to
    /// none if `allow_net` is set. Permanent, and inherited by forks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_tools: Option<Vec<String>>,
    /// By default, `/tmp` and the home directory of shell commands are stored with the session's files. `false` gives
    /// each command empty ones, and `true` also stores the caches of tools in `~/.cache`. Defaults to the value of the
    /// session in `from`, and otherwise to `persist-tmp` of the node's `[commands]` table. Permanent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub persist_tmp: Option<bool>,
    /// Up to 16 key-value pairs for filtering. Forks do not inherit them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Delete the session after this many seconds without a run, a file change or a reset. A shorter
    /// `--session-idle-secs` still applies. Forks do not inherit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub idle_secs: Option<u64>,
    /// Makes retries safe: the same key and request return the same session. Equivalent to the `Idempotency-Key` header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 255)]
    pub idempotency_key: Option<String>,
}

/// The target of a reset. Set `heap` or `commit`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"commit": 11}))]
pub struct ResetSessionBody {
    /// Reset to this heap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heap: Option<String>,
    /// Reset to the state after this many runs; 0 is before the first, and -1 before the last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<i64>,
    /// Reset only if this is the current heap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_heap: Option<String>,
}

/// A request to rename a session.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"name": "agent-7-old"}))]
pub struct RenameSessionBody {
    /// The new name.
    #[schema(min_length = 1, max_length = 256)]
    pub name: String,
    /// Delete any session that has the new name, instead of failing.
    #[serde(default)]
    pub replace: bool,
}

/// Parses a point in a session's history, given as a heap id or a commit number.
///
/// # Errors
/// Fails if both are set, or if the heap id is malformed.
pub(super) fn point(
    heap: Option<&str>,
    commit: Option<i64>,
) -> Result<Option<Point>, super::ValidationError> {
    match (heap, commit) {
        (Some(_), Some(_)) => Err(super::ValidationError::Both {
            field: "heap",
            other: "commit",
        }),
        (Some(heap), None) => Ok(Some(Point::Heap(heap.parse()?))),
        (None, Some(back @ ..0)) => Ok(Some(Point::Back(back.unsigned_abs()))),
        (None, Some(number)) => Ok(Some(Point::Number(number.unsigned_abs()))),
        (None, None) => Ok(None),
    }
}

impl CreateSessionBody {
    /// Validates the request and returns the point in history that the new session starts from.
    ///
    /// # Errors
    /// Fails if both `heap` and `commit` are set, or if the heap id or an allowlist is malformed.
    pub fn point(&self) -> Result<Option<Point>, super::ValidationError> {
        if self.template.is_some() && (self.from.is_some() || self.heap.is_some()) {
            let other = if self.from.is_some() { "from" } else { "heap" };
            return Err(super::ValidationError::Both {
                field: "template",
                other,
            });
        }
        HostEntry::list(self.allow_net.as_deref().unwrap_or_default())?;
        Allowlists::check_tools(self.allow_tools.as_deref())?;
        point(self.heap.as_deref(), self.commit)
    }

    /// The options that the request sets.
    pub fn options(&self) -> SessionOptions {
        SessionOptions {
            allowlists: Allowlists::of(self.allow_net.clone(), self.allow_tools.clone()),
            persist_tmp: self.persist_tmp,
            labels: self.labels.clone(),
            idle_secs: self.idle_secs,
            key: None,
        }
    }
}

impl ResetSessionBody {
    /// Returns the target of the reset, and the heap that the session must currently have (`if_heap`).
    ///
    /// # Errors
    /// Fails if both `heap` and `commit` are set, or if a heap id is malformed.
    pub fn points(&self) -> Result<(Option<Point>, Option<HeapId>), super::ValidationError> {
        let if_heap = self.if_heap.as_deref().map(str::parse).transpose()?;
        Ok((point(self.heap.as_deref(), self.commit)?, if_heap))
    }
}

impl SessionBody {
    /// Formats the number of runs up to the current heap, such as "3 runs".
    pub fn runs(&self) -> String {
        runs(self.commits)
    }
}

/// Formats a number of runs, such as "1 run" or "3 runs".
pub fn runs(count: u64) -> String {
    match count {
        1 => "1 run".to_owned(),
        _ => format!("{count} runs"),
    }
}

impl From<SessionInfo> for SessionBody {
    fn from(info: SessionInfo) -> Self {
        Self {
            name: info.name,
            belongs_to: info.belongs_to.non_admin_name(),
            session_id: info.id,
            heap: info.heap.map(|heap| heap.to_string()),
            commits: info.commits,
            engine: info.engine,
            node: info.owner,
            labels: info.labels,
            idle_secs: info.idle_secs,
            warm: info.warm,
            restore_bytes: info.restore_bytes,
            left: info.left.map(|heap| heap.to_string()),
            allow_net: info.allow_net,
            allow_tools: info.allow_tools,
            persist_tmp: info.persist_tmp,
            created_at: rfc3339(info.created_ms),
            last_used_at: Some(rfc3339(info.used_ms)),
            history_bytes: info.history_bytes,
            warnings: info.warnings,
        }
    }
}

impl From<SessionPage> for SessionListBody {
    fn from(page: SessionPage) -> Self {
        Self {
            next_cursor: page.next,
            sessions: page.sessions.into_iter().map(SessionBody::from).collect(),
        }
    }
}

impl CommitBody {
    fn new(commit: Commit, with_picture: bool) -> Result<Self, sessions::Error> {
        let reply = StoredReply::of_commit(commit.heap, &commit.reply)?;
        let attachments = Arc::unwrap_or_clone(reply.delivered.unwrap_or_default());
        let pictures = if with_picture {
            attachments.separate_pictures()
        } else {
            Vec::new()
        };
        let files = attachments.files.into_iter();
        Ok(Self {
            heap: commit.heap.to_string(),
            parent: commit.parent.map(|heap| heap.to_string()),
            number: commit.number,
            code: commit.code,
            language: commit.language,
            status: reply.status,
            result: reply.result,
            result_text: reply.result_text,
            picture: attachments.picture.filter(|_| with_picture),
            pictures,
            returned_files: files
                .map(|(path, contents)| (path, contents.as_bytes().len() as u64))
                .collect(),
            result_file: attachments.result_file.map(|file| file.name),
            exit_code: reply.exit_code,
            error: reply.error.map(ErrorBody::from),
            output: reply.output,
            called_out: reply.called_out,
            calls: reply.calls,
            replies_kept: reply.inputs.journal.is_some(),
            files_kept: reply.inputs.files.is_some(),
            step_of: reply.step.as_ref().map(|step| step.task.clone()),
            input: reply.inputs.input,
            limits: reply.inputs.limits,
            delta_bytes: commit.delta_bytes,
            committed_at: rfc3339(commit.committed_ms),
        })
    }
}

impl TryFrom<CommitPage> for CommitListBody {
    type Error = sessions::Error;

    fn try_from(page: CommitPage) -> Result<Self, sessions::Error> {
        Self::new(page, false)
    }
}

impl CommitListBody {
    /// Renders a page. Pictures are optional because they are large.
    pub fn new(page: CommitPage, with_pictures: bool) -> Result<Self, sessions::Error> {
        let commits = page.commits.into_iter();
        let commits = commits.map(|commit| CommitBody::new(commit, with_pictures));
        Ok(Self {
            commits: commits.collect::<Result<_, _>>()?,
            next_cursor: page.next.map(|heap| heap.to_string()),
        })
    }
}
