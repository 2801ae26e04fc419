//! Runs a built-in script on one file of a session, in a fresh worker.
//!
//! User code wrote the file, so it is parsed only in a sandbox. The worker sees the file as one pack and requests the
//! ranges that it needs, so a large file is never copied. It has no mounts, packages or host calls.

use std::sync::OnceLock;
use std::time::Duration;

use bytes::Bytes;
use common::caller::Owner;
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use serde::Deserialize;
use serde_json::json;
use stored_data::quotas::MeteredRun;
use supervisor::{
    BlockingResult, ConsoleLine, Language, Outcome, RunAction, RunHost, RunLimits, RunRequest,
    SchedulingClass,
};
use tokio_util::sync::CancellationToken;
use worker_protocol::{BlockingCall, RunFileSettings, Topic};

use super::admission::Admitted;
use super::error::Error;
use super::runs::Runs;
use crate::workspace::{Entry, Failure, Workspaces};

const MIB: u64 = 1 << 20;
/// Maximum size of one read by the worker.
const READ_BYTES_MAX: u64 = 4 * MIB;
const LIMITS: RunLimits = RunLimits {
    timeout: Duration::from_secs(10),
    heap_bytes_max: 64 * MIB,
    array_buffer_bytes_max: 64 * MIB,
    memory_bytes_max: 256 * MIB,
    stack_bytes_max: 900 << 10,
    template_bytes: 0,
    result_bytes_max: 8 * MIB,
};

#[derive(Deserialize)]
struct ReadRequest {
    offset: u64,
    length: u64,
}

struct SingleFileHost {
    workspaces: Workspaces,
    file: Entry,
    /// The first read that failed, which must not be reported as a damaged file.
    failure: OnceLock<Failure>,
    meter: MeteredRun,
}

impl SingleFileHost {
    async fn read(&self, call: BlockingCall) -> Option<BlockingResult> {
        if call.topic() != Topic::ReadPack {
            return None;
        }
        let request: ReadRequest = serde_json::from_str(&call.request).ok()?;
        let start = request.offset.min(self.file.bytes);
        let length = request
            .length
            .min(READ_BYTES_MAX)
            .min(self.file.bytes - start);
        let chunks = self
            .workspaces
            .read(self.file.clone(), start..start + length);
        match Box::pin(chunks).try_collect::<Vec<Bytes>>().await {
            Ok(chunks) => Some(BlockingResult {
                reply: "{}".to_owned(),
                bytes: Bytes::from(chunks.concat()),
            }),
            Err(failure) => {
                let _ = self.failure.set(failure);
                None
            }
        }
    }
}

impl RunHost for SingleFileHost {
    fn report_cpu_time(&self, cpu: Duration) -> SchedulingClass {
        self.meter.report_cpu_time(cpu);
        SchedulingClass::Even
    }

    fn print(&self, _: ConsoleLine) {}

    fn called_out(&self) -> bool {
        false
    }

    fn answer(&self, call: BlockingCall) -> BoxFuture<'_, BlockingResult> {
        Box::pin(async move {
            self.read(call)
                .await
                .unwrap_or_else(BlockingResult::unavailable)
        })
    }
}

impl Runs {
    /// Runs `code` with `file` at `/workspace/file`. It takes a run slot and CPU time of `owner`, but is not an execution.
    pub(crate) async fn run_on_file(
        &self,
        owner: &Owner,
        code: &'static str,
        input_json: String,
        file: Entry,
    ) -> Result<Outcome, Error> {
        let meter = self.inner.quotas.meter(owner);
        meter.check_cpu_quota()?;
        let _slot = match self.inner.admission.admit(owner, false)? {
            Admitted::Now(slot) => slot,
            Admitted::Queued(queued) => queued.acquire().await,
        };
        let parts = json!([["file", 0, file.bytes]]);
        let change = json!({"path": "file", "kind": "file", "tag": "", "parts": parts});
        let request = RunRequest {
            code: code.to_owned(),
            language: Language::JavaScript,
            input_json: Some(input_json),
            limits: LIMITS,
            reproducible: None,
            ask: RunAction::Run,
            secret_names: Vec::new(),
            features_json: String::new(),
            program: None,
            files: Some(RunFileSettings {
                workspace_mb: u32::try_from(file.bytes / MIB + 2).unwrap_or(u32::MAX),
                changes: Some(json!({"changes": [change]}).to_string()),
                ..RunFileSettings::default()
            }),
        };
        let host = SingleFileHost {
            workspaces: self.inner.workspaces.clone(),
            file,
            failure: OnceLock::new(),
            meter,
        };
        let finished = self
            .inner
            .workers
            .run(request, &host, CancellationToken::new())
            .await;
        if let Ok(finished) = &finished {
            host.meter.report_cpu_time(finished.cpu);
        }
        let reason = match (finished, host.failure.get()) {
            (Ok(finished), None) => return Ok(finished.outcome),
            (_, Some(failure)) => format!("failed to read the file: {failure}"),
            (Err(error), None) => error.to_string(),
        };
        Err(Error::Unavailable {
            reason: reason.into(),
        })
    }
}
