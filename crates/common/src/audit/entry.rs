//! The data that the audit log records for one request.

use std::net::SocketAddr;
use std::time::Duration;

use serde::Serialize;

use crate::caller::{Identity, Owner, RequestId};
use crate::error_code::ErrorCode;

/// Maximum number of bytes of a run's source code that are logged.
const CODE_BYTES_MAX: usize = 4096;
/// Maximum size of a list in a target.
const LIST_BYTES_MAX: usize = 4096;

/// One action that a caller performed or attempted.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The request id, which also appears in other logs and on other nodes.
    pub request_id: RequestId,
    /// The caller, or `None` if authentication failed.
    pub who: Option<AuditActor>,
    /// The remote address of the connection: the client or a proxy.
    pub peer: Option<SocketAddr>,
    /// The raw `X-Forwarded-For` header. It is only reliable if a trusted proxy set it.
    pub forwarded_for: Option<String>,
    /// The protocol of the request.
    pub protocol: Protocol,
    /// The HTTP operation id, MCP tool or gRPC method.
    pub action: String,
    /// The objects that the action applied to.
    pub target: Target,
    /// Whether the action was allowed.
    pub outcome: Outcome,
    /// How long the request took.
    pub duration: Duration,
    /// The source code that the request ran, as returned by [`super::Audit::code`].
    pub code: Option<Code>,
}

/// An authenticated caller and the authentication method.
#[derive(Clone, Debug)]
pub struct AuditActor {
    /// The caller's principal, owner and role.
    pub identity: Identity,
    /// The authentication method, as `GET /api/me` names it. It is `cluster` for the cluster secret, the cluster
    /// certificate, or the Unix socket in the node's data directory.
    pub proof: &'static str,
}

/// The interface through which a request arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// The HTTP API.
    Http,
    /// An MCP tool or resource, over any transport.
    Mcp,
    /// The cluster port.
    Grpc,
    /// A CLI command on the node's machine.
    Cli,
    /// A tool call of an agent.
    Agent,
    /// Work that a node does by an operator's standing order.
    Node,
}

/// The objects that an action applied to, as far as the request names them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Target {
    /// The owner of the objects, if the request specifies one.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "owner")]
    pub belongs_to: Option<Owner>,
    /// The session name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
    /// The session's port to which the request connects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The tag name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
    /// The template name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub template: Option<String>,
    /// The task id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
    /// The execution id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub execution: Option<String>,
    /// The heap's hash, or a prefix of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heap: Option<String>,
    /// The agent id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
    /// The agent's project.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
    /// The MCP server of a login or logout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The name of the API key that is created or revoked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The role of that API key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The owner to whom an object is transferred.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_owner: Option<String>,
    /// The name, id or address of a cluster member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// The engine's id, or a prefix of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub engine: Option<String>,
    /// The approval that the request decides.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approval: Option<String>,
    /// The requested decision: `approve` or `deny`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decision: Option<&'static str>,
    /// The tool whose call the approval concerns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tool: Option<String>,
    /// When a new API key expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<String>,
    /// The requested change of a member, an engine or the task queue, such as `promote`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<String>,
    /// Whether all owners may use the template.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared: Option<bool>,
    /// The hosts to which the request restricts its code or its new session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_net: Option<NameList>,
    /// The tools to which the request restricts its code or its new session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_tools: Option<NameList>,
    /// The OAuth scopes that a login requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<NameList>,
}

impl Target {
    /// Returns whether no field is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn names_mut(&mut self) -> [&mut Option<String>; 17] {
        let Self {
            belongs_to: _,
            session,
            port: _,
            tag,
            template,
            task,
            execution,
            heap,
            agent,
            project,
            server,
            key,
            role,
            new_owner,
            member,
            engine,
            approval,
            decision: _,
            tool,
            expires_at: _,
            change,
            shared: _,
            allow_net: _,
            allow_tools: _,
            scopes: _,
        } = self;
        [
            session, tag, template, task, execution, heap, agent, project, server, key, role,
            new_owner, member, engine, approval, tool, change,
        ]
    }
}

/// A list of caller-supplied names. If it exceeds 4 KiB, it is cut and ends with `…`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct NameList(Vec<String>);

impl NameList {
    /// Copies the names that fit.
    pub fn new(names: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut list = Vec::new();
        let mut bytes = 0;
        for name in names {
            bytes += name.as_ref().len() + size_of::<String>();
            if bytes > LIST_BYTES_MAX {
                list.push("…".to_owned());
                break;
            }
            list.push(name.as_ref().to_owned());
        }
        Self(list)
    }
}

fn owner<S: serde::Serializer>(owner: &Option<Owner>, serializer: S) -> Result<S::Ok, S::Error> {
    match owner {
        Some(owner) => serializer.collect_str(owner),
        None => serializer.serialize_none(),
    }
}

/// Whether an action was allowed or denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// In strict mode: the action is about to be attempted, and a second line will have its result.
    Started,
    /// The action was allowed, although it may still have failed.
    Allowed {
        /// The result as an HTTP status code.
        status: u16,
    },
    /// The action was denied.
    Denied {
        /// The error code returned to the caller.
        code: ErrorCode,
    },
}

impl Outcome {
    /// The client disconnected or cancelled before the response. The action may still have taken effect.
    pub const ABANDONED: Self = Self::Allowed { status: 499 };

    /// The outcome of a request that failed with `code`.
    pub fn of_error(code: ErrorCode) -> Self {
        match code.http_status() {
            401 | 403 => Self::Denied { code },
            status => Self::Allowed { status },
        }
    }
}

/// A run's source code, truncated to 4 KiB.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Code(String);

impl Code {
    pub(super) fn truncated(source: &str) -> Self {
        Self(source[..source.floor_char_boundary(CODE_BYTES_MAX)].to_owned())
    }
}
