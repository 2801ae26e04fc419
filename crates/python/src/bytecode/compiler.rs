//! The process that compiles archives. It loads the interpreter once, and each archive gets a fork that is then
//! discarded. A source that exploits a fault of CPython's compiler can therefore affect only its own bundle.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base::erased::boxed;
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use process_image::StateId;
use runs::workspace::Workspace;
use serde_json::json;
use supervisor::session::{CommitRefusal, Origin, Session, SessionError, StateLimits};
use supervisor::{
    BlockingResult, ConsoleLine, FinishedRun, Language, Outcome, RunAction, RunHost, RunLimits,
    RunRequest, SchedulingClass, Workers,
};
use tokio_util::sync::CancellationToken;
use worker_protocol::{BlockingCall, Topic};

use crate::supply::Supply;

const LOAD_CODE: &str = "from _mcp_v8.bytecode_compiler import compile_archive";
/// The session is never stored, so any id will do.
const LOADED_STATE: StateId = StateId([1; 32]);
const TIMEOUT: Duration = Duration::from_secs(300);
const MEMORY_BYTES_MAX: u64 = 1 << 30;

#[derive(Debug, thiserror::Error)]
pub enum CompilerError {
    #[error(transparent)]
    Process(#[from] SessionError),
    #[error("the interpreter's state could not be kept ({0:?})")]
    Refused(CommitRefusal),
    #[error("the compiler's run failed ({outcome:.300})")]
    Run { outcome: String },
    #[error("the bytecode could not be stored ({0})")]
    Disk(#[from] io::Error),
}

pub struct Compiler {
    workers: Workers,
    limits: RunLimits,
    session: Option<Session>,
}

/// All that the compiler's runs can reach.
struct CompilerHost<'a> {
    supply: &'a Supply,
    workspace: &'a Arc<Workspace>,
    archive: Bytes,
    bundle: OnceLock<Vec<u8>>,
}

impl Compiler {
    pub fn new(workers: Workers, largest_limits: RunLimits) -> Self {
        let limits = RunLimits {
            timeout: TIMEOUT,
            memory_bytes_max: largest_limits.memory_bytes_max.min(MEMORY_BYTES_MAX),
            ..largest_limits
        };
        Self {
            workers,
            limits,
            session: None,
        }
    }

    /// Returns the bundle of a ZIP archive, with as many modules as fit in `bytes_max`.
    #[boxed]
    pub async fn compile(
        &mut self,
        archive: Vec<u8>,
        bytes_max: u64,
        supply: &Supply,
        workspace: &Arc<Workspace>,
    ) -> Result<Vec<u8>, CompilerError> {
        let host = CompilerHost {
            supply,
            workspace,
            archive: archive.into(),
            bundle: OnceLock::new(),
        };
        let code = format!("compile_archive({bytes_max})");
        let request = self.request(code, workspace).await;
        let mut session = match self.session.take() {
            Some(session) => session,
            None => self.load_interpreter(&host).await?,
        };
        let finished = session.inspect(request, &host).await?;
        self.session = Some(session);
        let bundle = host.bundle.into_inner();
        bundle
            .filter(|bundle| bundle.len() as u64 <= bytes_max)
            .ok_or_else(|| failure_of(&finished))
    }

    /// Ends the process, if there is one. The next archive starts another.
    pub async fn stop(&mut self) {
        if let Some(session) = self.session.take() {
            session.close().await;
        }
    }

    async fn load_interpreter(&self, host: &CompilerHost<'_>) -> Result<Session, CompilerError> {
        let limits = StateLimits {
            verify: false,
            ..StateLimits::default()
        };
        let mut session = Session::open(&self.workers, Origin::Base, limits).await?;
        let request = self.request(LOAD_CODE.to_owned(), host.workspace).await;
        let attempt = session.run(request, host, CancellationToken::new()).await?;
        if !matches!(&attempt.ended().outcome, Outcome::Done(done) if done.error.is_none()) {
            return Err(failure_of(attempt.ended()));
        }
        attempt
            .commit(LOADED_STATE)
            .map_err(CompilerError::Refused)?;
        Ok(session)
    }

    async fn request(&self, code: String, workspace: &Arc<Workspace>) -> RunRequest {
        RunRequest {
            code,
            language: Language::Python,
            input_json: None,
            limits: self.limits,
            reproducible: None,
            ask: RunAction::Run,
            secret_names: Vec::new(),
            features_json: String::new(),
            files: Some(workspace.file_settings(false).await),
            program: None,
        }
    }
}

fn failure_of(run: &FinishedRun) -> CompilerError {
    let outcome = match &run.outcome {
        Outcome::Done(done) => done.error.clone().unwrap_or_default().message,
        other => format!("{other:?}"),
    };
    CompilerError::Run { outcome }
}

impl RunHost for CompilerHost<'_> {
    fn report_cpu_time(&self, _: Duration) -> SchedulingClass {
        SchedulingClass::Rest
    }

    fn print(&self, _: ConsoleLine) {}

    fn called_out(&self) -> bool {
        false
    }

    fn answer(&self, call: BlockingCall) -> BoxFuture<'_, BlockingResult> {
        let (reply, bytes) = match call.topic() {
            Topic::ReadPack => return self.workspace.answer(call, None).boxed(),
            Topic::Python if call.request == r#"{"operation":"open"}"# => {
                let distribution = &self.supply.distribution;
                self.supply.grant(&distribution.runtime, self.workspace);
                self.supply.grant(&distribution.glue, self.workspace);
                (json!(distribution), Bytes::new())
            }
            Topic::Preparing if call.body.is_empty() => (json!({}), self.archive.clone()),
            Topic::Preparing => {
                drop(self.bundle.set(call.body));
                (json!({}), Bytes::new())
            }
            _ => return std::future::ready(BlockingResult::unavailable()).boxed(),
        };
        let reply = reply.to_string();
        std::future::ready(BlockingResult { reply, bytes }).boxed()
    }
}
