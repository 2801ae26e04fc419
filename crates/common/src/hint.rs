//! Hints whose wording depends on the reader.
//!
//! HTTP callers have routes, models have MCP tools, and CLI users have commands and flags. A hint is stored and sent
//! in its HTTP form, and the front end that shows it recognizes that form. Hints that name none of these are plain text.

use crate::config::PerLimit;

/// The reader of a hint that was written for HTTP callers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// A model that calls MCP tools.
    Model,
    /// An agent's model, whose tools take only `timeout_ms` and `keep_processes` besides the code.
    Agent,
    /// A model whose tools take nothing but code, as in Open WebUI and the libraries' code tools.
    CodeOnly,
    /// A person who uses the CLI.
    Person,
}

macro_rules! hints {
    ($($(#[$about:meta])* $name:ident { http: $http:literal, model: $model:literal, person: $person:literal, $(without_tools: $without_tools:literal,)? })*) => {
        /// A remedy that names a route, a tool or a command.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Hint {
            $($(#[$about])* $name,)*
        }

        impl Hint {
            const ALL: &[Self] = &[$(Self::$name),*];

            /// The wording for HTTP callers, which is also the form that is stored and sent.
            pub const fn http(self) -> &'static str {
                match self {
                    $(Self::$name => $http,)*
                }
            }

            fn for_reader(self, reader: Reader) -> &'static str {
                match (self, reader) {
                    $(
                        (Self::$name, Reader::Model) => $model,
                        (Self::$name, Reader::Person) => $person,
                        (Self::$name, Reader::Agent | Reader::CodeOnly) => [$($without_tools,)? $model][0],
                    )*
                }
            }
        }
    };
}

hints! {
    /// The caller's role is too low.
    ShowRole {
        http: "GET /api/me shows your identity and role; an operator can create a key with another role",
        model: "an operator can create a key with another role",
        person: "an operator can create a key with another role",
    }
    /// A quota is exhausted.
    ShowQuotas {
        http: "GET /api/me shows your usage and quotas",
        model: "an operator can raise your quota",
        person: "an operator can raise your quota",
    }
    /// A task was not found.
    ListTasks {
        http: "GET /api/tasks lists the tasks",
        model: "task_list lists the tasks",
        person: "`mcp-v8 task list` lists the tasks",
    }
    /// The task's state does not allow the operation.
    ShowTask {
        http: "GET /api/tasks/{id} shows the task's state",
        model: "task_get shows the task's state",
        person: "`mcp-v8 task show TASK` shows the task's state",
    }
    /// A task is waiting in the session.
    CancelOrFork {
        http: "POST /api/tasks/{id}/cancel cancels the task; POST /api/sessions with `from` forks the session",
        model: "wait for the task or use another session; task_get waits for it; task_cancel cancels it; session_fork makes a copy of the session for other work",
        person: "`mcp-v8 task cancel TASK` cancels the task; `mcp-v8 session fork SESSION NEW` forks the session",
        without_tools: "try again once the task has ended",
    }
    /// A file was not found.
    ListFiles {
        http: "GET /api/sessions/{name}/files lists the files in the workspace",
        model: "`fs.readdirSync('.')` lists the files in the workspace",
        person: "`fs.readdirSync('.')` lists the files in the workspace",
    }
    /// A session was not found.
    ListSessions {
        http: "GET /api/sessions lists the sessions; /api/sessions/{name}/reflog shows the last heap of a deleted session",
        model: "session_list lists the sessions",
        person: "`mcp-v8 session list` lists the sessions; `mcp-v8 session reflog SESSION` shows the last heap of a deleted session",
    }
    /// A run does not create a session in place of a restricted one.
    CreateSession {
        http: "create the session with POST /api/sessions and the allowlists that it should have, or use another name",
        model: "use another session, or ask the user to create this one again with its allowlists",
        person: "`mcp-v8 session create SESSION` creates it, with --allow-net and --allow-tools if it should have them; or use another name",
        without_tools: "ask the user to create the session again with its allowlists",
    }
    /// A template was not found.
    ListTemplates {
        http: "GET /api/templates lists the templates that you can use",
        model: "the tool descriptions list the templates, if there are any; template_create makes one from a session",
        person: "`mcp-v8 template list` shows the templates that you can use",
    }
    /// A heap was not found.
    ListHeaps {
        http: "GET /api/sessions/{name}/log lists the heaps of a session; /reflog lists the heaps it has moved away from",
        model: "session_log lists the heaps of a session",
        person: "`mcp-v8 session log SESSION` lists the heaps of a session; `mcp-v8 session reflog SESSION` lists the heaps it has moved away from",
    }
    /// A heap is damaged.
    OpenEarlierHeap {
        http: "earlier heaps can still be opened: find one with GET /api/sessions/{name}/log, then reset or fork",
        model: "earlier heaps can still be opened: find one with session_log, then pass it as `heap`",
        person: "earlier heaps can still be opened: find one with `mcp-v8 session log SESSION`, then reset or fork",
        without_tools: "ask the user to reset the session to an earlier run",
    }
    /// A heap does not fit in the node's memory.
    OpenSmallerHeap {
        http: "use a node with more memory, or find an earlier, smaller heap with GET /api/sessions/{name}/log",
        model: "an operator can give the node more memory; session_log lists earlier, smaller heaps",
        person: "use a node with more memory, or find an earlier, smaller heap with `mcp-v8 session log SESSION`",
        without_tools: "an operator can give the node more memory",
    }
    /// The heap for a tag was not found.
    ListTagTargets {
        http: "GET /api/sessions/{name}/log lists the heaps of a session; unreferenced heaps are deleted after --heap-ttl-secs",
        model: "session_log lists the heaps of a session; unreferenced heaps are deleted after --heap-ttl-secs",
        person: "`mcp-v8 session log SESSION` lists the heaps of a session; unreferenced heaps are deleted after --heap-ttl-secs",
    }
    /// A tag was not found.
    ListTags {
        http: "GET /api/tags lists the tags",
        model: "tag_list lists the tags",
        person: "`mcp-v8 tag list` lists the tags",
    }
    /// A session began without Python.
    StartWithPython {
        http: "make the session's first run a Python one, or set `template` to \"python\" in the upload, run or request that creates the session",
        model: "make the session's first run a Python one",
        person: "make the session's first run a Python one, or set `template` to \"python\" in the upload, run or request that creates the session",
    }
    /// Python was sent as JavaScript to a node that runs Python.
    RunAsPython {
        http: "if this is Python, set `language` to `python`, or use the tool `run_python`",
        model: "the code was parsed as JavaScript; if this is Python, use the tool `run_python`",
        person: "if this is Python, set `language` to `python`, or use the tool `run_python`",
    }
    /// Python was sent as JavaScript to a node that runs commands.
    RunPythonCommand {
        http: "if this is Python, rewrite it in JavaScript, or run python3 through `bash` or node:child_process",
        model: "if this is Python, rewrite it in JavaScript, or run python3 through node:child_process; `bash` can also run python3",
        person: "if this is Python, rewrite it in JavaScript, or run python3 through `bash` or node:child_process",
    }
    /// A request exceeds the size limit.
    SendLess {
        http: "upload large data as a session file with PUT /api/sessions/{name}/files/{path}; an operator can raise --body-bytes-max",
        model: "send large data in several calls; an operator can raise --body-bytes-max",
        person: "upload large data as a session file with `mcp-v8 session cp`; an operator can raise --body-bytes-max",
    }
    /// The node is not ready.
    NotReady {
        http: "nothing ran: retry in a moment; see /readyz for details",
        model: "nothing ran: retry in a moment",
        person: "nothing ran: retry in a moment; run `mcp-v8 health` for details",
    }
    /// The queue is full.
    QueueFull {
        http: "nothing ran: retry after the time in Retry-After; an operator can raise --runs-max and --queue-max",
        model: "nothing ran: retry a little later; an operator can raise --runs-max and --queue-max",
        person: "nothing ran: retry a little later; an operator can raise --runs-max and --queue-max",
    }
}

/// Advice that names an argument of `bash`, and what a reader without it can do.
const WITHOUT_KEPT_PROCESSES: [(&str, &str); 2] = [
    (
        "Pass `keep_processes` to keep them running",
        "Start a server and its client in one command",
    ),
    (
        "with `keep_processes`, and query it in later commands",
        "and query it in the same command",
    ),
];

/// Advice that names arguments which only requests and MCP's tools have, and what other readers can do.
const WITHOUT_OPTIONS: [(&str, &str); 2] = [
    ("Raise that limit, or save", "Save"),
    ("set `language` to `typescript`", "leave it out"),
];

/// Follows advice that names a command of the CLI, which is not installed in the sandbox.
const CLI_NOTE: &str = " (only the user or an operator can run `mcp-v8`)";

/// Request fields, other than the limits, that have a CLI flag of the same name.
const FLAGS: &[&str] = &[
    "idempotency_key",
    "if_version",
    "session",
    "heap",
    "commit",
    "input",
    "cron",
    "time_zone",
    "run_at",
    "delay_ms",
    "retries",
];

fn flags() -> impl Iterator<Item = &'static str> {
    let limits = PerLimit::BUILTIN.each().map(|(name, _)| name);
    limits.chain(FLAGS.iter().copied())
}

impl Reader {
    /// Words a hint, or a warning that ends with one, for this reader. For a person, request fields in backticks
    /// become flags. A model learns that it cannot run the CLI.
    pub fn adapt_hint(self, hint: &str) -> String {
        let reworded = Hint::ALL.iter().find_map(|known| {
            let start = hint.strip_suffix(known.http())?;
            Some(format!("{start}{}", known.for_reader(self)))
        });
        let mut words = reworded.unwrap_or_else(|| hint.to_owned());
        if self != Self::Person && words.contains("`mcp-v8 ") && !words.contains(CLI_NOTE) {
            words.push_str(CLI_NOTE);
        }
        if self == Self::Person {
            for field in flags() {
                words = words.replace(&format!("`{field}`"), &flag(field));
            }
        }
        if matches!(self, Self::Agent | Self::CodeOnly) {
            words = self.without_missing_arguments(words);
        }
        words
    }

    fn without_missing_arguments(self, mut words: String) -> String {
        let is_agent = self == Self::Agent;
        let of_processes = WITHOUT_KEPT_PROCESSES.iter().filter(|_| !is_agent);
        for &(advice, alternative) in of_processes.chain(&WITHOUT_OPTIONS) {
            words = words.replace(advice, alternative);
        }
        for (limit, _) in PerLimit::BUILTIN.each() {
            if !(is_agent && limit == "timeout_ms") {
                let advice = format!("raise `{limit}`");
                words = words.replace(&advice, "ask an operator to raise the default limit");
            }
        }
        words
    }

    /// Rewrites an error detail for this reader. `field` is the request field that the error refers to.
    pub fn detail(self, detail: &str, field: Option<&str>) -> String {
        let words = self.adapt_hint(detail);
        match field {
            // A field name without an underscore could also be an ordinary word in the sentence.
            Some(field)
                if self == Self::Person && field.contains('_') && flags().any(|it| it == field) =>
            {
                let named = |word: &str| match word == field {
                    true => flag(field),
                    false => word.to_owned(),
                };
                words.split(' ').map(named).collect::<Vec<_>>().join(" ")
            }
            _ => words,
        }
    }
}

fn flag(field: &str) -> String {
    format!("--{}", field.replace('_', "-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_http_callers_get_routes() {
        for hint in Hint::ALL {
            for reader in [
                Reader::Model,
                Reader::Agent,
                Reader::CodeOnly,
                Reader::Person,
            ] {
                let words = reader.adapt_hint(hint.http());
                assert!(!words.contains('/'), "{words}");
            }
        }
    }

    #[test]
    fn models_get_only_advice_that_they_can_follow() {
        let warning = format!("Check the name: {}", Hint::ListTags.http());
        let adapted = Reader::Model.adapt_hint(&warning);
        assert_eq!(adapted, "Check the name: tag_list lists the tags");
        let adapted = Reader::Model.adapt_hint("run `mcp-v8 session migrate SESSION`");
        assert!(adapted.ends_with(CLI_NOTE), "{adapted}");
        assert_eq!(Reader::Model.adapt_hint(&adapted), adapted);
    }

    #[test]
    fn advice_names_only_the_readers_own_arguments() {
        for (advice, suits_agents) in [
            ("raise `timeout_ms`, up to 300000", true),
            ("Pass `keep_processes` to keep them running", true),
            ("raise `heap_mb`, up to 512", false),
            ("raise `output_bytes`, or write to a file", false),
            (Hint::CancelOrFork.http(), false),
            (Hint::OpenEarlierHeap.http(), false),
        ] {
            let names_argument = |reader: Reader| reader.adapt_hint(advice).contains('_');
            assert!(names_argument(Reader::Model), "{advice}");
            assert_eq!(names_argument(Reader::Agent), suits_agents, "{advice}");
            assert!(!names_argument(Reader::CodeOnly), "{advice}");
        }
    }

    #[test]
    fn adapts_hints_to_each_reader() {
        let hint = Hint::ListTags.http();
        assert_eq!(Reader::Model.adapt_hint(hint), "tag_list lists the tags");
        assert_eq!(
            Reader::Person.adapt_hint(hint),
            "`mcp-v8 tag list` lists the tags"
        );
        let hint = "raise `timeout_ms`, up to 300000 on this server";
        assert_eq!(
            Reader::Model.adapt_hint(hint),
            "raise `timeout_ms`, up to 300000 on this server"
        );
        assert_eq!(
            Reader::Person.adapt_hint(hint),
            "raise --timeout-ms, up to 300000 on this server"
        );
        assert_eq!(
            Reader::Person.detail("heap_mb is 4096, over the maximum", Some("heap_mb")),
            "--heap-mb is 4096, over the maximum"
        );
    }
}
