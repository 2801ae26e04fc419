//! The remedies whose wording depends on the reader.

use serde::{Deserialize, Serialize};

/// The ways to word one remedy. A reader without a wording of their own gets the text of the hint.
#[derive(Default)]
pub(super) struct Wordings {
    pub http: &'static str,
    /// Independent clauses, each with the MCP tool that it needs.
    pub model: &'static [(&'static str, Option<&'static str>)],
    pub person: Option<&'static str>,
    /// For agents and code tools, if the model's wording does not suit them.
    pub without_tools: Option<&'static str>,
    /// For code tools alone.
    pub code_only: Option<&'static str>,
}

macro_rules! optional {
    () => {
        None
    };
    ($value:literal) => {
        Some($value)
    };
}

macro_rules! hints {
    ($($(#[$about:meta])* $name:ident {
        http: $http:literal,
        $(model: [$($clause:literal $(if $tool:literal)?),+ $(,)?],)?
        $(person: $person:literal,)?
        $(without_tools: $without_tools:literal,)?
        $(code_only: $code_only:literal,)?
    })*) => {
        /// The name of a remedy that needs a route, a tool, an argument or a command. Stored replies contain it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum HintName {
            $($(#[$about])* $name,)*
            /// A name from another release. Every reader gets the text that came with it.
            #[serde(other)]
            Unknown,
        }

        impl HintName {
            /// Every name of this release.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            pub(super) fn wordings(self) -> Wordings {
                match self {
                    $(Self::$name => Wordings {
                        http: $http,
                        model: &[$($(($clause, optional!($($tool)?))),+)?],
                        person: optional!($($person)?),
                        without_tools: optional!($($without_tools)?),
                        code_only: optional!($($code_only)?),
                    },)*
                    Self::Unknown => Wordings::default(),
                }
            }
        }
    };
}

hints! {
    /// The caller's role is too low.
    ShowRole {
        http: "GET /api/me shows your identity and role; an operator can create a key with another role",
        model: ["an operator can create a key with another role"],
        person: "an operator can create a key with another role",
    }
    /// A quota is exhausted.
    ShowQuotas {
        http: "GET /api/me shows your usage and quotas",
        model: ["an operator can raise your quota"],
        person: "an operator can raise your quota",
    }
    /// A task was not found.
    ListTasks {
        http: "GET /api/tasks lists the tasks",
        model: ["task_list lists the tasks" if "task_list"],
        person: "`mcp-v8 task list` lists the tasks",
    }
    /// The task's state does not allow the operation.
    ShowTask {
        http: "GET /api/tasks/{id} shows the task's state",
        model: ["task_get shows the task's state" if "task_get"],
        person: "`mcp-v8 task show TASK` shows the task's state",
    }
    /// A task is waiting in the session.
    CancelOrFork {
        http: "POST /api/tasks/{id}/cancel cancels the task; POST /api/sessions with `from` forks the session",
        model: [
            "wait for the task or use another session",
            "task_get waits for it" if "task_get",
            "task_cancel cancels it" if "task_cancel",
            "session_fork makes a copy of the session for other work" if "session_fork",
        ],
        person: "`mcp-v8 task cancel TASK` cancels the task; `mcp-v8 session fork SESSION NEW` forks the session",
        without_tools: "try again once the task has ended",
    }
    /// A file was not found.
    ListFiles {
        http: "GET /api/sessions/{name}/files lists the files in the workspace",
        model: ["`fs.readdirSync('.')` lists the files in the workspace"],
        person: "`fs.readdirSync('.')` lists the files in the workspace",
    }
    /// A session was not found.
    ListSessions {
        http: "GET /api/sessions lists the sessions; /api/sessions/{name}/reflog shows the last heap of a deleted session",
        model: ["session_list lists the sessions" if "session_list"],
        person: "`mcp-v8 session list` lists the sessions; `mcp-v8 session reflog SESSION` shows the last heap of a deleted session",
    }
    /// A run does not create a session in place of a restricted one.
    CreateSession {
        http: "create the session with POST /api/sessions and the allowlists that it should have, or use another name",
        model: ["use another session, or ask the user to create this one again with its allowlists"],
        person: "`mcp-v8 session create SESSION` creates it, with --allow-net and --allow-tools if it should have them; or use another name",
        without_tools: "ask the user to create the session again with its allowlists",
    }
    /// A template was not found.
    ListTemplates {
        http: "GET /api/templates lists the templates that you can use",
        model: [
            "the tool descriptions list the templates, if there are any",
            "template_create makes one from a session" if "template_create",
        ],
        person: "`mcp-v8 template list` shows the templates that you can use",
    }
    /// A heap was not found.
    ListHeaps {
        http: "GET /api/sessions/{name}/log lists the heaps of a session; /reflog lists the heaps it has moved away from",
        model: ["session_log lists the heaps of a session" if "session_log"],
        person: "`mcp-v8 session log SESSION` lists the heaps of a session; `mcp-v8 session reflog SESSION` lists the heaps it has moved away from",
    }
    /// A heap is damaged.
    OpenEarlierHeap {
        http: "earlier heaps can still be opened: find one with GET /api/sessions/{name}/log, then reset or fork",
        model: ["earlier heaps can still be opened: find one with session_log, then pass it as `heap`" if "session_log"],
        person: "earlier heaps can still be opened: find one with `mcp-v8 session log SESSION`, then reset or fork",
        without_tools: "ask the user to reset the session to an earlier run",
    }
    /// A heap does not fit in the node's memory.
    OpenSmallerHeap {
        http: "use a node with more memory, or find an earlier, smaller heap with GET /api/sessions/{name}/log",
        model: [
            "an operator can give the node more memory",
            "session_log lists earlier, smaller heaps" if "session_log",
        ],
        person: "use a node with more memory, or find an earlier, smaller heap with `mcp-v8 session log SESSION`",
        without_tools: "an operator can give the node more memory",
    }
    /// The heap for a tag was not found.
    ListTagTargets {
        http: "GET /api/sessions/{name}/log lists the heaps of a session; unreferenced heaps are deleted after --heap-ttl-secs",
        model: [
            "session_log lists the heaps of a session" if "session_log",
            "unreferenced heaps are deleted after --heap-ttl-secs",
        ],
        person: "`mcp-v8 session log SESSION` lists the heaps of a session; unreferenced heaps are deleted after --heap-ttl-secs",
    }
    /// A tag was not found.
    ListTags {
        http: "GET /api/tags lists the tags",
        model: ["tag_list lists the tags" if "tag_list"],
        person: "`mcp-v8 tag list` lists the tags",
    }
    /// Python was sent as JavaScript to a node that runs Python.
    RunAsPython {
        http: "if this is Python, set `language` to `python`, or use the tool `run_python`",
        model: [
            "the code was parsed as JavaScript",
            "if this is Python, use the tool `run_python`" if "run_python",
        ],
    }
    /// Python was sent as JavaScript to a node that runs commands.
    RunPythonCommand {
        http: "if this is Python, rewrite it in JavaScript, or run python3 through `bash` or node:child_process",
        model: [
            "if this is Python, rewrite it in JavaScript, or run python3 through node:child_process",
            "`bash` can also run python3" if "bash",
        ],
    }
    /// A request exceeds the size limit.
    SendLess {
        http: "upload large data as a session file with PUT /api/sessions/{name}/files/{path}; an operator can raise --body-bytes-max",
        model: [
            "send large data in several calls",
            "an operator can raise --body-bytes-max",
        ],
        person: "upload large data as a session file with `mcp-v8 session cp`; an operator can raise --body-bytes-max",
    }
    /// The node is not ready.
    NotReady {
        http: "nothing ran: retry in a moment; see /readyz for details",
        model: ["nothing ran: retry in a moment"],
        person: "nothing ran: retry in a moment; run `mcp-v8 health` for details",
    }
    /// The queue is full.
    QueueFull {
        http: "nothing ran: retry after the time in Retry-After; an operator can raise --runs-max and --queue-max",
        model: [
            "nothing ran: retry a little later",
            "an operator can raise --runs-max and --queue-max",
        ],
        person: "nothing ran: retry a little later; an operator can raise --runs-max and --queue-max",
    }
    /// JavaScript or Python changed a file that a background process has changed or locked.
    StopProcess {
        http: "stop the process first, or use a `bash` run, which shares the process's files and locks",
        model: [
            "stop the process first",
            "`bash` can also do the work, because it shares the process's files and locks" if "bash",
        ],
    }
    /// A command ran until its deadline, because it is a server.
    KeepServer {
        http: "Start a server in the background (`SERVER &`) with `keep_processes`, and query it in later commands",
        code_only: "Start a server in the background (`SERVER &`) and query it in the same command",
    }
    /// TypeScript was parsed as JavaScript.
    RunAsTypeScript {
        http: "if this is a type, set `language` to `typescript`: JavaScript parses `f<T>(x)` as two comparisons",
        without_tools: "if this is a type, leave it out: JavaScript parses `f<T>(x)` as two comparisons",
    }
    /// A run reached its deadline.
    RaiseTimeout {
        http: "raise `timeout_ms`",
        code_only: "ask an operator to raise the default limit",
    }
    /// A run exceeded another of its limits. [`super::Hint::raise`] says which.
    RaiseLimit {
        http: "raise the limit",
        without_tools: "ask an operator to raise the default limit",
    }
}
