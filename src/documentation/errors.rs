//! Generates `docs/errors.md`: every error code with its meaning and remedy.

use common::error_code::ErrorCode;

use super::{check_generated_section, head, line, row};

#[test]
fn errors_page_is_up_to_date() {
    let schema = schemars::schema_for!(ErrorCode);
    let meanings = schema.as_value()["oneOf"]
        .as_array()
        .expect("the schema has one entry per code");
    let table = |is_of_code: bool| {
        let mut table = head(&["code", "HTTP", "JSON-RPC", "title", "meaning and remedy"]);
        for code in ErrorCode::ALL {
            if (code.http_status() == 200) != is_of_code {
                continue;
            }
            let meaning = meanings.iter().find(|one| one["const"] == code.as_str());
            let meaning = meaning.and_then(|one| one["description"].as_str());
            let meaning = meaning.expect("every code has a description");
            let is_title = meaning.trim_end_matches('.') == code.title();
            let meaning = if is_title { "" } else { meaning };
            table += &row(&[
                &format!("`{code}`"),
                &code.http_status().to_string(),
                &code.json_rpc_code().to_string(),
                code.title(),
                &line(&format!("{meaning} {}", advice(*code))),
            ]);
        }
        table
    };
    let page = format!(
        "## The request was refused\n\n{}\n## The code ran and did not complete\n\n{}",
        table(false),
        table(true)
    );
    check_generated_section("errors.md", &page);
}

/// The remedy for an error, addressed to the caller or the operator.
fn advice(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::InvalidRequest => {
            "`field` and `detail` identify the problem; [api.md](api.md) lists all fields."
        }
        ErrorCode::ProjectNotFound => "`GET /api/projects` lists the [projects](projects.md).",
        ErrorCode::ProjectTooLarge => {
            "Add large files to `.gitignore`, or raise `project-mb` in `[agents]`."
        }
        ErrorCode::ProjectConflict => {
            "`detail` names the files; change the overlapping lines on one side, or undo the apply that wrote them."
        }
        ErrorCode::ProjectBusy => "Retry in a moment.",
        ErrorCode::InvalidJson => "`line` and `column` give the position.",
        ErrorCode::UnsupportedMediaType => "Add `-H 'Content-Type: application/json'`.",
        ErrorCode::BodyTooLarge => {
            "Send the data [in parts](api.md#sending-large-data), or raise `--body-bytes-max`."
        }
        ErrorCode::CodeTooLarge => "Pass data as `input`, or raise `--code-bytes-max`.",
        ErrorCode::LimitTooLarge => {
            "Request a lower limit, omit the field, or raise the corresponding `-max` flag."
        }
        ErrorCode::NotFound => "`GET /` lists the routes; encode a `/` in a name as `%2F`.",
        ErrorCode::ExecutionNotFound => {
            "Executions expire after `--execution-ttl-secs`; use a [task](tasks.md) for a durable result."
        }
        ErrorCode::MethodNotAllowed => "The `Allow` header lists the supported methods.",
        ErrorCode::NotAcceptable => "Accept `application/json` or `text/event-stream`.",
        ErrorCode::QueueFull => {
            "Retry after `Retry-After`; if this happens often, see [overload](monitoring.md#overload)."
        }
        ErrorCode::IdempotencyConflict => {
            "Use a new key for a new request, or resend the original request unchanged."
        }
        ErrorCode::Draining => "Retry on another node, or retry later.",
        ErrorCode::Unavailable => {
            "Retry shortly; if the error persists, check the node's log and `mcp-v8 admin status`."
        }
        ErrorCode::HostNotAllowed => "Send one valid `Host` header.",
        ErrorCode::OriginNotAllowed => "Add the origin to `--allowed-origins`.",
        ErrorCode::Internal => "Search the node's log for the request id.",
        ErrorCode::ScriptError => "See `message`, `line` and `stack`.",
        ErrorCode::SyntaxError => {
            "`line` and `column` give the position; set `language` to choose the parser."
        }
        ErrorCode::NeverSettles => "Look for a promise whose `resolve` is never called.",
        ErrorCode::StackOverflow => "Look for infinite recursion, or raise `stack_kb`.",
        ErrorCode::HeapLimit => "Raise `heap_mb`.",
        ErrorCode::ArrayBufferLimit => "Raise `array_buffer_mb`.",
        ErrorCode::MemoryLimit => "Raise `memory_mb`.",
        ErrorCode::SystemMemory => {
            "The node [could not repeat the run](operating.md#when-memory-is-short). Check its effects and retry, or give the node more memory."
        }
        ErrorCode::Timeout => {
            "Raise `timeout_ms`; use a [task](tasks.md) for work that outlasts a connection."
        }
        ErrorCode::ResultTooLarge => "Raise `result_bytes`, or download the file from a session.",
        ErrorCode::ResultUnrenderable => {
            "Return a simpler value: one of its getters or `toJSON` methods throws."
        }
        ErrorCode::ModulesUnsupported => {
            "`message` gives the reason; see the [available modules](running-code.md#modules)."
        }
        ErrorCode::Cancelled => "",
        ErrorCode::WorkerCrashed => {
            "Only this run is affected; the same code is likely to crash again."
        }
        ErrorCode::DeltaLimit => "Change less data per run, or raise `--delta-bytes-max`.",
        ErrorCode::PagesLimit => "Use less memory in one run, or raise `--touched-pages-max`.",
        ErrorCode::MappingsLimit => "Keep fewer buffers, or raise `--mappings-max`.",
        ErrorCode::AddressLimit => "Keep fewer WebAssembly memories, or raise `--address-gb-max`.",
        ErrorCode::PageTablesLimit => "Keep less data, or raise `--page-tables-mb-max`.",
        ErrorCode::CaptureFailed => {
            "Retry; for the cause, check the node's log and `hazards` in `/health?verbose`."
        }
        ErrorCode::ExecutionLost => {
            "Run the code again; use a [task](tasks.md) for work that must survive a node failure."
        }
        ErrorCode::TagNotFound => "`GET /api/tags` lists the tags.",
        ErrorCode::TagTooLarge => "Split the value, or store it in a [session](sessions.md).",
        ErrorCode::VersionMismatch => "Read the tag again, then retry with its current version.",
        ErrorCode::NodeNotFound => "`mcp-v8 admin members` lists the nodes.",
        ErrorCode::NotMember => "Retry shortly; see `/readyz` for details.",
        ErrorCode::NoLeader => "Retry shortly; if the error persists, check `mcp-v8 admin status`.",
        ErrorCode::NodeUnreachable => {
            "Retry shortly: either the node recovers, or the execution is reported as lost."
        }
        ErrorCode::Lagging => "Retry shortly, or use another node.",
        ErrorCode::Overloaded => "Retry after `Retry-After`.",
        ErrorCode::OutcomeUnknown => {
            "Check the current state, or retry with the same `idempotency_key`. If a lost run may have had side effects, the retry gets `run_interrupted`."
        }
        ErrorCode::AuditUnavailable => "Use another node, or check the log's disk.",
        ErrorCode::SessionWaiting => {
            "Wait for [the task](programs.md#in-a-session), cancel it, or run in a fork of the session."
        }
        ErrorCode::Erasing => "The name can be used again after the [erasure](erasure.md).",
        ErrorCode::RunInterrupted => {
            "Check those effects. To run the code again, use a new key or send `Idempotency-Repeat: allow`."
        }
        ErrorCode::SessionsOff => {
            "Omit `session` and `heap`, or start the node without `--stateless`."
        }
        ErrorCode::SessionNotFound => {
            "`GET /api/sessions` lists the sessions; a deleted one can be [recovered](sessions.md#undoing-a-reset-or-deletion)."
        }
        ErrorCode::SessionExists => "Choose another name, or delete the session first.",
        ErrorCode::HeapNotFound => "`GET /api/sessions/{name}/log` lists the heaps of a session.",
        ErrorCode::HeapMismatch => "Read the session again, then retry from its current heap.",
        ErrorCode::SessionMoved => "Retry the request.",
        ErrorCode::EngineUnavailable => {
            "`mcp-v8 admin engines` lists the engines and what is stored for each."
        }
        ErrorCode::EngineSuspended => {
            "[Migrate](reference/engines.md#migrate-a-session) the session, rebuild the template, or wait for `admin engines resume`."
        }
        ErrorCode::HeapDamaged => {
            "`reset` the session to an earlier heap, or restore a [backup](backup.md)."
        }
        ErrorCode::NotDurable => {
            "Retry; if the error persists, check the bucket or the other nodes' disks."
        }
        ErrorCode::TaskNotFound => {
            "`GET /api/tasks` lists the tasks; they expire after `--task-ttl-secs`."
        }
        ErrorCode::TemplateNotFound => "`GET /api/templates` lists the templates.",
        ErrorCode::TemplateFailed => "Correct the code and create the template again.",
        ErrorCode::TemplateLimit => "Delete unused templates, or raise `size-mb` in `[templates]`.",
        ErrorCode::TemplateChanged => "Read the template, then decide whether to retry.",
        ErrorCode::AgentNotFound => "`GET /api/agents` lists the agents.",
        ErrorCode::AgentState => {
            "Wait for the [agent](agents.md) or cancel it, or fork its session."
        }
        ErrorCode::ModelUnavailable => {
            "Set the key that `detail` names in the server's environment."
        }
        ErrorCode::TaskState => "`GET /api/tasks/{id}` shows the task's status.",
        ErrorCode::TooManyTasks => {
            "Retry later, or raise `--tasks-live-max` and `--tasks-per-sec-max`."
        }
        ErrorCode::DiskFull => {
            "[Free disk space](operating.md#low-disk-space); writes resume automatically."
        }
        ErrorCode::HeapTooLarge => {
            "The heap exceeds half of the node's memory limit: use a larger node, or `reset` to an earlier heap."
        }
        ErrorCode::OlderMember => "Finish [the upgrade](upgrading.md#rolling-upgrade).",
        ErrorCode::NodeStopped => "Run the code again; nothing was committed.",
        ErrorCode::Unauthorized => {
            "Send an API key or a token as `Authorization: Bearer`; see [access](access.md)."
        }
        ErrorCode::Forbidden => {
            "`GET /api/me` shows your identity and role; ask for a key with another role."
        }
        ErrorCode::TagExists => "Delete one of the two tags.",
        ErrorCode::QuotaExceeded => {
            "`GET /api/me` shows your usage and quotas; `Retry-After` says when to retry."
        }
        ErrorCode::FileNotFound => {
            "`GET /api/sessions/{name}/files` lists the files in the workspace."
        }
        ErrorCode::FileConflict => "Remove the conflicting entry, or use another path.",
        ErrorCode::FileChanged => "Read the file again, then retry with its current `ETag`.",
        ErrorCode::RangeNotSatisfiable => "`Content-Range` gives the file's size.",
        ErrorCode::WorkspaceFull => {
            "Delete unneeded files; see the [workspace limits](files.md#limits)."
        }
        ErrorCode::CommandsOff => "An operator can [enable commands](commands-setup.md).",
        ErrorCode::PythonOff => "An operator can start the node with `--python`.",
        ErrorCode::PythonUnavailable => "Retry. The message or the node's log names the cause.",
        ErrorCode::PythonCrashed => "The message names the cause. The session is unchanged.",
        ErrorCode::CommandFailed => "Read `output` and `exit_code`.",
        ErrorCode::CommandLimit => "The message names the [limit](commands.md#limits).",
        ErrorCode::PortClosed => {
            "Start the server with [`keep_processes`](background.md), or read `/var/log/background.log`."
        }
    }
}
