//! Stores a task's request in its replicated record, and reads it back.
//!
//! * `view`: what a caller sees of the record.

mod view;

use std::sync::Arc;

use base::names::Name;
use cluster::proto::{CreateTask, HostList, TaskRecord};
use cluster::state::{
    CODE_BYTES_MAX, TASK_INPUT_BYTES_MAX, TASK_OPTIONS_BYTES_MAX, TASK_REQUEST_BYTES_MAX,
};
use common::caller::{Owner, Principal, Role};
use common::config::ClientAccess;
use common::util::code_summary::summary;
use common::util::{raw_json, reserved_key};
use runs::client_tools::ClientTools;
use runs::run::program::ProgramStart;
use runs::run::{Allowlists, ExecutionRequest, Language, RunOptions, ScriptOptions};
use runs::workspace::RunFileRequest;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sessions::{Fence, HeapId, Target, TaskFence};
use stored_data::internal_error::RecordKey;

pub(super) use self::view::{status, task};
use super::{Error, NewTask, TaskId};

/// Bytes of a task's request size limit that are reserved for labels, options and encoding overhead.
const RESERVED_BYTES: usize = 6 * 1024;

/// Options that are stored in the record as JSON and are opaque to the cluster.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct TaskOptions {
    #[serde(default)]
    language: i32,
    #[serde(flatten)]
    run: RunOptions,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    role: Option<Role>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    template: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    session_id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    /// The summary of the code, if the code itself is in a blob.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    summary: String,
    /// Set if the task resumes from another task's step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    resumes: Option<Box<ProgramStart>>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    holds_session: bool,
    /// The access of the stdio client that created the task, unless the request is in a blob.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    access: Option<Arc<ClientAccess>>,
}

impl TaskOptions {
    fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("plain data serializes to JSON")
    }
}

/// The parts of a request that are stored in a blob, because it has files, tools or script options, or is too large.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LongRequest {
    code: String,
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    input: Option<Arc<RawValue>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    files: Option<Arc<RunFileRequest>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    script: Option<Arc<ScriptOptions>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_tools: Option<Arc<ClientTools>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    access: Option<Arc<ClientAccess>>,
}

/// Builds the command that creates a task, without its timing fields. Also returns the code and input if they must be
/// stored in a blob first.
pub(super) fn command(id: &TaskId, new: NewTask) -> (CreateTask, Option<LongRequest>) {
    let request = new.request;
    let (session, heap) = match request.target {
        None => (String::new(), None),
        Some(Target::Session(name)) => (name.as_stored().to_owned(), None),
        Some(Target::Heap(heap)) => (String::new(), Some(heap)),
    };
    let input_bytes = request.input.as_ref().map_or(0, |input| input.get().len());
    let has_files = request.files.is_some();
    let mut fits = !has_files
        && request.script.is_none()
        && request.client_tools.is_none()
        && request.code.len() <= CODE_BYTES_MAX
        && !request.code.is_empty()
        && input_bytes <= TASK_INPUT_BYTES_MAX
        && request.code.len() + input_bytes <= TASK_REQUEST_BYTES_MAX - RESERVED_BYTES;
    let mut options = TaskOptions {
        language: request.language.into(),
        run: request.options,
        role: request.role,
        template: request.template,
        session_id: request.session_id,
        name: new.name,
        resumes: request.program,
        holds_session: new.holds_session,
        summary: String::new(),
        access: request.access,
    };
    fits &= options.access.is_none() || options.encode().len() <= TASK_OPTIONS_BYTES_MAX;
    let (code, input, long) = match fits {
        true => (
            request.code,
            request
                .input
                .map_or_else(Vec::new, |input| input.get().into()),
            None,
        ),
        false => {
            options.summary = summary(&request.code);
            let long = LongRequest {
                access: options.access.take(),
                code: request.code,
                input: request.input,
                files: request.files,
                script: request.script,
                client_tools: request.client_tools,
            };
            (String::new(), Vec::new(), Some(long))
        }
    };
    let command = CreateTask {
        id: id.to_string(),
        code,
        session,
        input,
        idempotency_key: request.idempotency_key.unwrap_or_default(),
        parent_heap: HeapId::to_record(heap),
        options: options.encode(),
        labels: new.labels,
        failures_max: new.retries.saturating_add(1),
        backoff_ms: new.backoff_ms,
        backoff_ms_max: new.backoff_ms_max,
        deadline_ms: new.deadline_ms,
        skips_overlap: new.skips_overlap,
        requires: new.requires,
        has_files,
        ..CreateTask::default()
    };
    (command, long)
}

/// Refuses options that the cluster would not store. Only the lists can be that long.
pub(super) fn check_options(command: &CreateTask) -> Result<(), Error> {
    let bytes = command.options.len();
    if bytes <= TASK_OPTIONS_BYTES_MAX {
        return Ok(());
    }
    let options: TaskOptions = RecordKey::Task(&command.id).json("options", &command.options)?;
    let list_bytes = |list: Option<Vec<String>>| list.unwrap_or_default().join(",").len();
    let field = if list_bytes(options.run.allow_tools) > list_bytes(options.run.allow_net) {
        "allow_tools"
    } else {
        "allow_net"
    };
    let reason = format!(
        "`{field}` takes the task's options to {bytes} bytes, and the limit is {TASK_OPTIONS_BYTES_MAX}; shorten the \
         list with patterns that contain *"
    );
    Err(Error::Field { field, reason })
}

fn options(record: &TaskRecord) -> Result<TaskOptions, Error> {
    match record.options.is_empty() {
        true => Ok(TaskOptions::default()),
        false => Ok(RecordKey::Task(&record.id).json("options", &record.options)?),
    }
}

pub(super) fn name(record: &TaskRecord) -> Option<String> {
    options(record).ok()?.name
}

/// The id of the only session in which the task runs, if it is bound to one.
pub(super) fn session_id(record: &TaskRecord) -> Option<[u8; 16]> {
    common::util::hex::decode(&options(record).ok()?.session_id?)
}

/// The summary of code that is stored in a blob. Empty for other tasks.
pub(super) fn stored_summary(record: &TaskRecord) -> String {
    options(record).unwrap_or_default().summary
}

/// Whether the task was created from another task's step, and so has no code of its own.
pub(super) fn continues_another_task(record: &TaskRecord) -> bool {
    options(record).is_ok_and(|options| options.resumes.is_some())
}

/// Whether the task has not finished, and may have more rights than a user.
pub(super) fn may_run_as_admin(record: &TaskRecord) -> Result<bool, Error> {
    let role = options(record)?.role;
    let is_admin = role.map_or(record.principal.is_empty(), |role| role == Role::Admin);
    Ok(is_admin && !status(record)?.is_final())
}

/// Builds the execution request for a task.
pub(super) fn request(
    record: &TaskRecord,
    long: Option<LongRequest>,
) -> Result<ExecutionRequest, Error> {
    let options = options(record)?;
    let files = long.as_ref().and_then(|it| it.files.clone());
    let script = long.as_ref().and_then(|long| long.script.clone());
    let client_tools = long.as_ref().and_then(|long| long.client_tools.clone());
    let access = options.access.or_else(|| long.as_ref()?.access.clone());
    let (code, input) = match long {
        Some(long) => (long.code, long.input),
        None if record.input.is_empty() => (record.code.clone(), None),
        None => {
            let input = String::from_utf8(record.input.clone())
                .map_err(|cause| RecordKey::Task(&record.id).invalid("input", cause))?;
            let input = reserved_key::stored_raw_value(input)
                .map_err(|cause| RecordKey::Task(&record.id).invalid("input", cause))?;
            (record.code.clone(), Some(Arc::from(input)))
        }
    };
    let heap = match record.parent_heap.is_empty() {
        true => None,
        false => Some(HeapId(
            RecordKey::Task(&record.id).id("parent_heap", &record.parent_heap)?,
        )),
    };
    let target = match (&record.session[..], heap) {
        ("", None) => None,
        ("", Some(heap)) => Some(Target::Heap(heap)),
        (name, _) => Some(Target::Session(Name::from_stored(name))),
    };
    Ok(ExecutionRequest {
        code,
        language: Language::try_from(options.language)
            .map_err(|cause| RecordKey::Task(&record.id).invalid("language", cause))?,
        input,
        target,
        options: options.run,
        // The new owner's users control the task's session and signals.
        role: if record.transferred {
            Some(Role::User)
        } else {
            options.role
        },
        template: options.template,
        session_id: options.session_id,
        replies_of: None,
        migrated_session: None,
        replay_journal: None,
        files,
        script,
        client_tools,
        access,
        request_bytes: Default::default(),
        idempotency_key: None,
        allows_repeat: false,
        allows_large_code: false,
        is_agent_call: !record.agent.is_empty(),
        program: options.resumes,
        principal: Principal::of_record(&record.principal),
        owner: Owner::of_record(&record.owner),
        task: Some(TaskFence {
            id: record.id.clone(),
            fence: Fence(record.fence),
        }),
    })
}

/// Turns the request into that of a durable program, if the task has a checkpoint or `may_begin` to take them.
///
/// The source text cannot show whether code will wait or call out, so every task runs in a process that can be captured.
/// A checkpoint is committed only when the code does so at run time.
pub(super) fn as_program(
    record: &TaskRecord,
    mut request: ExecutionRequest,
    may_begin: bool,
) -> Result<ExecutionRequest, Error> {
    let (is_end_kept, stays) = (
        request.target.is_some(),
        super::end::had_oversized_step(record),
    );
    let holds_session = options(record)?.holds_session;
    if let Some(step) = super::steps::last_step(record) {
        let target = request.target.take();
        let allowlists = allowlists(record)?;
        request.program = Some(Box::new(ProgramStart {
            step: Some(step),
            is_end_kept,
            allow_net: allowlists.net,
            allow_tools: allowlists.tools,
            stays,
            holds_session,
            session_id: record
                .program
                .as_ref()
                .and_then(|program| program.session_id[..].try_into().ok()),
            session_name: target.as_ref().and_then(Target::session).map(str::to_owned),
        }));
    } else if may_begin && request.language != Language::Bash {
        let begins = request.program.get_or_insert_default();
        (begins.is_end_kept, begins.stays) = (is_end_kept, stays);
        begins.holds_session = holds_session;
    }
    Ok(request)
}

/// The restrictions of a task that has taken a step.
pub(super) fn allowlists(record: &TaskRecord) -> Result<Allowlists, Error> {
    let options = options(record)?;
    let plain = |lists: &[HostList]| lists.iter().map(|it| it.hosts.clone()).collect();
    let of_session = record.program.as_ref().map(|it| Allowlists {
        net: plain(&it.allow_net),
        tools: plain(&it.allow_tools),
    });
    let inherited = options.resumes.map(|it| it.allowlists());
    Ok(of_session
        .unwrap_or_default()
        .and(inherited.unwrap_or_default())
        .and(Allowlists::from(&options.run)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crate::golden_requests;
    use common::caller::Caller;
    use runs::run::LimitOverrides;

    use super::*;
    use crate::When;

    fn new(code: String, input: Option<&str>, target: Option<Target>) -> NewTask {
        let input = input.map(|json| Arc::from(RawValue::from_string(json.to_owned()).unwrap()));
        NewTask {
            name: None,
            deadline_ms: 0,
            skips_overlap: false,
            requires: Vec::new(),
            request: ExecutionRequest {
                code,
                language: Language::TypeScript,
                input,
                target,
                template: Some("data".to_owned()),
                options: RunOptions::from(LimitOverrides {
                    timeout_ms: Some(7),
                    ..LimitOverrides::default()
                }),
                ..ExecutionRequest::new(&Caller::anonymous_admin())
            },
            when: When::Now,
            retries: 2,
            backoff_ms: 1,
            backoff_ms_max: 2,
            labels: BTreeMap::new(),
            holds_session: false,
        }
    }

    /// Builds the record that the cluster would store for a command.
    fn stored_record(command: CreateTask) -> TaskRecord {
        TaskRecord {
            id: command.id,
            code: command.code,
            session: command.session,
            parent_heap: command.parent_heap,
            input: command.input,
            options: command.options,
            fence: 9,
            ..TaskRecord::default()
        }
    }

    #[test]
    fn undecodable_record_names_its_key_and_cause() {
        use common::error_code::{CallerError as _, ErrorCode};

        let record = TaskRecord {
            id: "t1".to_owned(),
            options: b"{".to_vec(),
            state: 99,
            ..TaskRecord::default()
        };
        let error = options(&record).map(drop).unwrap_err();
        assert_eq!(error.code(), ErrorCode::Internal);
        assert_eq!(
            error.to_string(),
            "cannot decode `options` of task t1: EOF while parsing an object at line 1 column 1"
        );
        assert_eq!(
            status(&record).unwrap_err().to_string(),
            "cannot decode `state` of task t1: unknown state 99"
        );
    }

    #[test]
    fn stored_options_are_stable() {
        let stored = [
            r#"{"language":0,"limits":{},"role":"admin"}"#,
            r#"{"language":1,"limits":{"timeout_ms":5000,"heap_mb":64},"allow_net":["a.example"],"allow_tools":["shop"],"role":"admin","template":""}"#,
        ];
        for (original, json) in golden_requests::all::<ExecutionRequest>()
            .into_iter()
            .zip(stored)
        {
            let (command, _) = command(&TaskId::random(), NewTask::once(original.clone()));
            assert_eq!(String::from_utf8_lossy(&command.options), json);
            let loaded = request(&stored_record(command), None).unwrap();
            assert_eq!(loaded.options, original.options);
        }
    }

    #[test]
    fn request_round_trips_through_record() {
        let heap = Target::Heap(HeapId([3; 32]));
        let session = Target::Session(Name::new("", "s"));
        let long = "1;".repeat(CODE_BYTES_MAX);
        for (code, input, target) in [
            ("1".to_owned(), None, None),
            ("input".to_owned(), Some("{\"a\":[1, 2]}"), Some(session)),
            (long, Some("null"), Some(heap)),
        ] {
            let asked = new(code.clone(), input, target.clone());
            let (command, long) = command(&TaskId::random(), asked);
            assert_eq!(long.is_some(), command.code.is_empty());
            let run = request(&stored_record(command), long).unwrap();
            assert_eq!(run.code, code);
            assert_eq!(run.input.as_ref().map(|input| input.get()), input);
            assert_eq!((run.target, run.language), (target, Language::TypeScript));
            assert_eq!(run.options.limits.timeout_ms, Some(7));
            assert_eq!(run.task.unwrap().fence, Fence(9));
        }
    }
}
