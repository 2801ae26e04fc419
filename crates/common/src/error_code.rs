//! The public error codes and their mapping to HTTP, gRPC and JSON-RPC.
//!
//! Each module's error type implements [`CallerError`], which alone determines the status. Codes are part of the
//! public interface: they are never renamed and never change their meaning.
//!
//! Nodes send codes to each other, and those of the previous release know all of these. A new code needs a fallback for
//! one release: send peers the closest older code. Each release deletes the fallbacks of the previous one.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::hint::Hint;

/// Defines [`ErrorCode`] from one row per code, in documentation order.
macro_rules! codes {
    ($(
        $(#[$about:meta])*
        $code:ident: $text:literal, $http:literal, $json_rpc:literal, $title:literal;
    )*) => {
        /// A stable error code.
        #[derive(
            Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema, ToSchema,
        )]
        #[serde(rename_all = "snake_case")]
        pub enum ErrorCode {
            $($(#[$about])* $code,)*
        }

        impl ErrorCode {
            /// All codes.
            pub const ALL: &[Self] = &[$(Self::$code),*];

            /// The code as it appears on the wire.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$code => $text,)* }
            }

            /// A short, fixed summary that contains no details of the individual failure.
            pub fn title(self) -> &'static str {
                match self { $(Self::$code => $title,)* }
            }

            /// The HTTP status for this error.
            ///
            /// Execution errors use 200: the request was served, but the script failed.
            pub fn http_status(self) -> u16 {
                match self { $(Self::$code => $http,)* }
            }

            /// The JSON-RPC error code, used when MCP has no tool result to carry the error.
            pub fn json_rpc_code(self) -> i64 {
                match self { $(Self::$code => $json_rpc,)* }
            }
        }
    };
}

// Columns: variant, code, HTTP status, JSON-RPC code, title.
codes! {
    /// A field, parameter or header has an invalid value.
    InvalidRequest: "invalid_request", 400, -32602, "Invalid request";
    /// The body is not well-formed JSON.
    InvalidJson: "invalid_json", 400, -32700, "The body is not well-formed JSON";
    /// The route does not accept this content type.
    UnsupportedMediaType: "unsupported_media_type", 415, -32602, "Unsupported content type";
    /// The body exceeds the size limit.
    BodyTooLarge: "body_too_large", 413, -32602, "The body is too large";
    /// The source code exceeds the size limit.
    CodeTooLarge: "code_too_large", 413, -32602, "The code is too large";
    /// A requested limit exceeds the maximum that the operator allows.
    LimitTooLarge: "limit_too_large", 400, -32602, "A requested limit exceeds its maximum";
    /// No such route.
    NotFound: "not_found", 404, -32601, "Route not found";
    /// The execution does not exist or has expired.
    ExecutionNotFound: "execution_not_found", 404, -32602, "Execution not found";
    /// The route does not support this method.
    MethodNotAllowed: "method_not_allowed", 405, -32601, "Method not allowed";
    /// The caller accepts none of the available response formats.
    NotAcceptable: "not_acceptable", 406, -32603, "No acceptable response format";
    /// A queue is full, or the request would wait too long in it; nothing ran.
    QueueFull: "queue_full", 429, -32603, "The queue is full";
    /// The idempotency key was already used for a different request.
    IdempotencyConflict: "idempotency_conflict", 422, -32602, "The idempotency key belongs to another request";
    /// The node is stopping or drained; nothing ran.
    Draining: "draining", 503, -32603, "The node is draining";
    /// No worker process could be started, stored data is on unreachable nodes, or a run could not record its idempotency key; nothing was changed.
    Unavailable: "unavailable", 503, -32603, "A worker process or stored data is unavailable";
    /// The `Host` header is missing, repeated or invalid.
    HostNotAllowed: "host_not_allowed", 403, -32603, "Host not allowed";
    /// The `Origin` header is not an allowed origin.
    OriginNotAllowed: "origin_not_allowed", 403, -32603, "Origin not allowed";
    /// Internal server error.
    Internal: "internal", 500, -32603, "Internal server error";
    /// The script threw, or left a rejection unhandled.
    ScriptError: "script_error", 200, -32603, "The script failed";
    /// The code cannot be parsed.
    SyntaxError: "syntax_error", 200, -32603, "Syntax error";
    /// The result is a pending promise that nothing can settle.
    NeverSettles: "never_settles", 200, -32603, "The result never settles";
    /// The script overflowed its stack.
    StackOverflow: "stack_overflow", 200, -32603, "Stack overflow";
    /// The JavaScript heap exceeded its limit.
    HeapLimit: "heap_limit", 200, -32603, "JavaScript heap limit exceeded";
    /// The script's ArrayBuffers exceeded their limit.
    ArrayBufferLimit: "array_buffer_limit", 200, -32603, "ArrayBuffer limit exceeded";
    /// The worker's private memory exceeded its limit.
    MemoryLimit: "memory_limit", 200, -32603, "Worker memory limit exceeded";
    /// The system ran out of memory during the run.
    SystemMemory: "system_memory", 200, -32603, "The system is out of memory";
    /// The run timed out.
    Timeout: "timeout", 200, -32603, "The run timed out";
    /// The result exceeds its limit and cannot be truncated.
    ResultTooLarge: "result_too_large", 200, -32603, "The result is too large";
    /// Rendering the result threw.
    ResultUnrenderable: "result_unrenderable", 200, -32603, "The result cannot be rendered";
    /// The code imports an unavailable module.
    ModulesUnsupported: "modules_unsupported", 200, -32603, "The module cannot be imported";
    /// A caller cancelled the execution.
    Cancelled: "cancelled", 200, -32603, "The execution was cancelled";
    /// The worker process crashed.
    WorkerCrashed: "worker_crashed", 200, -32603, "The worker process crashed";
    /// The run's changes exceed the delta size limit; the session is unchanged.
    DeltaLimit: "delta_limit", 200, -32603, "The run's changes are too large";
    /// The run touched more memory pages than allowed; the session is unchanged.
    PagesLimit: "pages_limit", 200, -32603, "The run touched too many pages";
    /// The session would have too many memory mappings; it is unchanged.
    MappingsLimit: "mappings_limit", 200, -32603, "The session has too many memory mappings";
    /// The session would use too much address space; it is unchanged.
    AddressLimit: "address_limit", 200, -32603, "The session uses too much address space";
    /// The session's page tables would exceed their limit; the session is unchanged.
    PageTablesLimit: "page_tables_limit", 200, -32603, "Page table limit exceeded";
    /// The run's changes could not be read from its process; the session is unchanged.
    CaptureFailed: "capture_failed", 200, -32603, "The run's changes could not be captured";
    /// The execution was lost when its node stopped.
    ExecutionLost: "execution_lost", 410, -32602, "The execution was lost with its node";
    /// No tag has that name.
    TagNotFound: "tag_not_found", 404, -32603, "Tag not found";
    /// The tag's value exceeds the size limit.
    TagTooLarge: "tag_too_large", 413, -32603, "The tag value is too large";
    /// `if_version` does not match the current version.
    VersionMismatch: "version_mismatch", 409, -32603, "Tag version mismatch";
    /// The cluster has no node with that name.
    NodeNotFound: "node_not_found", 404, -32603, "Node not found";
    /// This node has not joined a cluster yet; nothing was done.
    NotMember: "not_member", 503, -32603, "The node is starting";
    /// This node cannot reach a cluster leader; nothing was done.
    NoLeader: "no_leader", 503, -32603, "The cluster has no leader";
    /// The node that ran the execution is not responding.
    NodeUnreachable: "node_unreachable", 503, -32603, "A node is unreachable";
    /// This node lags behind the cluster; nothing was read.
    Lagging: "lagging", 503, -32603, "The node lags behind the cluster";
    /// Too many writes are in progress; nothing was written.
    Overloaded: "overloaded", 429, -32603, "Too many writes in progress";
    /// The write was not confirmed in time and may or may not have taken effect.
    OutcomeUnknown: "outcome_unknown", 504, -32603, "The write was not confirmed in time";
    /// Sessions are disabled on this node.
    SessionsOff: "sessions_off", 409, -32602, "Sessions are disabled on this node";
    /// The session does not exist or was deleted; a run in progress in it is discarded.
    SessionNotFound: "session_not_found", 404, -32602, "Session not found";
    /// A session with that name already exists.
    SessionExists: "session_exists", 409, -32602, "The session already exists";
    /// The heap does not exist or has expired.
    HeapNotFound: "heap_not_found", 404, -32602, "Heap not found";
    /// The session's current heap is not the one that the caller expected or that the run started from.
    HeapMismatch: "heap_mismatch", 409, -32602, "The session is at a different heap";
    /// Another node took over the session; the run was discarded.
    SessionMoved: "session_moved", 503, -32603, "Another node took over the session";
    /// This node lacks the engine that created the heap, or an operator has closed that engine.
    EngineUnavailable: "engine_unavailable", 409, -32603, "The heap's engine is unavailable";
    /// A commit's data is corrupt, or every node that stored it has lost it; earlier heaps can still be restored.
    HeapDamaged: "heap_damaged", 500, -32603, "The heap cannot be restored";
    /// The run's changes could not be stored on enough nodes; the run was discarded.
    NotDurable: "not_durable", 503, -32603, "The run's changes could not be stored";
    /// The task does not exist or has expired.
    TaskNotFound: "task_not_found", 404, -32602, "Task not found";
    /// The operation requires a task that has ended, or one that has not.
    TaskState: "task_state", 409, -32602, "The task's state does not allow this operation";
    /// The limit on the number or rate of tasks was reached; no task was created.
    TooManyTasks: "too_many_tasks", 429, -32603, "Too many tasks";
    /// The cluster is low on disk space; nothing was written, but reads still work.
    DiskFull: "disk_full", 507, -32603, "Not enough disk space";
    /// The node has too little memory to restore the heap; nothing ran.
    HeapTooLarge: "heap_too_large", 507, -32603, "The heap is too large for the node's memory";
    /// A node runs an older version that does not support this write; nothing was written.
    OlderMember: "older_member", 503, -32603, "A node in the cluster runs an older version";
    /// The node was stopped during the execution.
    NodeStopped: "node_stopped", 200, -32603, "The node was stopped";
    /// The request has no valid API key or token.
    Unauthorized: "unauthorized", 401, -32603, "Authentication required";
    /// The caller lacks permission.
    Forbidden: "forbidden", 403, -32603, "Permission denied";
    /// A tag with that name already exists.
    TagExists: "tag_exists", 409, -32602, "The tag already exists";
    /// The owner has reached a quota; nothing ran and nothing was written.
    QuotaExceeded: "quota_exceeded", 429, -32603, "Quota exceeded";
    /// The path does not exist in the session's workspace.
    FileNotFound: "file_not_found", 404, -32602, "File not found";
    /// The path or one of its parents is a file where a directory is required, or the reverse. Or a move's destination exists. Or a run and a process have both changed a file, and the later change was not committed.
    FileConflict: "file_conflict", 409, -32602, "The path conflicts with an existing file or directory";
    /// The `If-Match` or `If-None-Match` condition failed; nothing was written.
    FileChanged: "file_changed", 412, -32602, "The file has changed";
    /// The range starts after the end of the file.
    RangeNotSatisfiable: "range_not_satisfiable", 416, -32602, "Range not satisfiable";
    /// The file is too large for the session's workspace or for a response; nothing was changed.
    WorkspaceFull: "workspace_full", 507, -32602, "The file does not fit";
    /// The node does not run commands, because it was started without `--allow-commands`.
    CommandsOff: "commands_off", 409, -32602, "Commands are disabled on this node";
    /// A command ended with a non-zero exit code, or could not be started.
    CommandFailed: "command_failed", 200, -32603, "The command failed";
    /// A command exceeded a limit on memory, processes, disk or output; it changed no files.
    CommandLimit: "command_limit", 200, -32603, "The command exceeded a limit";
    /// The projects directory has no project with that name.
    ProjectNotFound: "project_not_found", 404, -32602, "Project not found";
    /// The project, or a change to it, exceeds the size limit; nothing was copied or written.
    ProjectTooLarge: "project_too_large", 413, -32602, "The project is too large";
    /// The changes cannot be applied to the project's current files; nothing was written.
    ProjectConflict: "project_conflict", 409, -32602, "The changes conflict with the project";
    /// Another request is changing the project; nothing was written.
    ProjectBusy: "project_busy", 409, -32602, "The project is being changed";
    /// The agent does not exist.
    AgentNotFound: "agent_not_found", 404, -32602, "Agent not found";
    /// The agent's state does not allow the operation, or the session or task belongs to an agent.
    AgentState: "agent_state", 409, -32602, "An agent's state does not allow this operation";
    /// The server has no key or address for the model.
    ModelUnavailable: "model_unavailable", 409, -32602, "The model is not configured";
    /// The caller has no template with that name, and none is shared.
    TemplateNotFound: "template_not_found", 404, -32602, "Template not found";
    /// The template's code failed or could not be replayed; the template is unchanged.
    TemplateFailed: "template_failed", 422, -32602, "The template could not be built";
    /// The template is too large, or there are too many templates.
    TemplateLimit: "template_limit", 409, -32602, "A template limit was exceeded";
    /// The template does not have the expected version; nothing was written.
    TemplateChanged: "template_changed", 409, -32602, "The template has changed";
    /// An earlier run with this idempotency key may have had side effects, and its result is lost; nothing ran again.
    RunInterrupted: "run_interrupted", 409, -32603, "An earlier run with this key has no result";
    /// A task is waiting in the session; nothing ran or changed.
    SessionWaiting: "session_waiting", 409, -32602, "A task is waiting in the session";
    /// An operator is erasing the owner, session or task; nothing was written.
    Erasing: "erasing", 409, -32602, "The data is being erased";
    /// The node cannot write its audit log; nothing was done.
    AuditUnavailable: "audit_unavailable", 503, -32603, "The audit log cannot be written";
    /// An operator has suspended the engine; the code did not run, or was stopped and its changes were discarded.
    EngineSuspended: "engine_suspended", 409, -32603, "The engine is suspended";
    /// The node does not run Python, because it was started without `--python`.
    PythonOff: "python_off", 409, -32602, "Python is disabled on this node";
    /// The node is still setting up Python, or its last attempt failed; nothing ran.
    PythonUnavailable: "python_unavailable", 503, -32603, "Python is not ready";
    /// The Python interpreter could not be loaded or had a fatal error; the run's changes were discarded.
    PythonCrashed: "python_crashed", 200, -32603, "The Python interpreter failed";
    /// No kept process of the session listens on the port.
    PortClosed: "port_closed", 404, -32602, "Nothing listens on the port";
}

impl ErrorCode {
    /// Parses the wire form of a code.
    pub fn from_text(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.as_str() == text)
    }

    /// The gRPC status code, derived from the HTTP status.
    pub fn grpc_code(self) -> tonic::Code {
        match self.http_status() {
            400 | 413 => tonic::Code::InvalidArgument,
            401 => tonic::Code::Unauthenticated,
            403 => tonic::Code::PermissionDenied,
            404 | 410 => tonic::Code::NotFound,
            409 => tonic::Code::Aborted,
            412 => tonic::Code::FailedPrecondition,
            416 => tonic::Code::OutOfRange,
            429 | 507 => tonic::Code::ResourceExhausted,
            503 => tonic::Code::Unavailable,
            504 => tonic::Code::DeadlineExceeded,
            _ => tonic::Code::Internal,
        }
    }

    /// Whether the same request may succeed later. Retrying is safe, because nothing ran and nothing was written.
    pub fn retryable(self) -> bool {
        matches!(self.http_status(), 429 | 503)
    }
}

/// An error that is reported to the caller. The HTTP, MCP and gRPC front ends each render it in one place.
pub trait CallerError: std::error::Error {
    /// The public code.
    fn code(&self) -> ErrorCode;

    /// A suggested remedy.
    fn hint(&self) -> Option<Hint> {
        None
    }

    /// The invalid request field, if any.
    fn field(&self) -> Option<&'static str> {
        None
    }

    /// The name of the `errno` value, such as `EISDIR`, if a file operation failed.
    fn errno(&self) -> Option<&'static str> {
        None
    }

    /// The suggested delay before a retry, for transient errors.
    fn retry_after_ms(&self) -> Option<u64> {
        self.code().retryable().then_some(1000)
    }
}

impl std::fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serialized_form_matches_as_str() {
        for code in ErrorCode::ALL {
            let json = serde_json::to_string(&code).expect("a plain enum serializes");
            assert_eq!(json, format!("\"{code}\""));
            assert_eq!(ErrorCode::from_text(code.as_str()), Some(*code));
        }
    }

    #[test]
    fn the_previous_release_knows_every_code() {
        assert_eq!(
            ErrorCode::ALL.len(),
            96,
            "give a new code a fallback for nodes of the previous release"
        );
    }

    #[test]
    fn script_errors_use_http_200() {
        for code in ErrorCode::ALL {
            let status = code.http_status();
            assert!(
                status == 200 || (400..=599).contains(&status),
                "{code} is {status}"
            );
            let grpc = code.grpc_code();
            assert_eq!(grpc == tonic::Code::Unavailable, status == 503, "{code}");
        }
        assert_eq!(ErrorCode::ScriptError.http_status(), 200);
        assert_eq!(ErrorCode::QueueFull.http_status(), 429);
    }
}
