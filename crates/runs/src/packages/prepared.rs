//! Prepared imports. After the first import of a package, the node repeats the import in an internal run, which reports
//! the files that it loaded and V8's compiled code for them. Later imports receive that bundle in one reply, and skip
//! both module resolution and compilation.
//!
//! Requests and bundles are opaque to the node. A request identifies every package by its content hash, and the
//! internal run gets no other input. So whatever a package puts in a bundle only reaches runs that are about to execute
//! that package anyway.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use base::jobs::Jobs;
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use sha2::{Digest as _, Sha256};
use supervisor::{
    BlockingResult, Language, Outcome, RunAction, RunHost, RunLimits, RunRequest, SchedulingClass,
    Workers,
};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use worker_protocol::{BlockingCall, ConsoleLine, Topic};

use super::cache::Cache;
use crate::metrics;
use crate::workspace::Workspace;

const CODE: &str = "await require('node:module')._prepareImport()";
const TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before retrying an import that could not be prepared.
const RETRY: Duration = Duration::from_secs(600);
/// Maximum number of queued jobs. A dropped job is requested again by the next run that needs it.
const WAITING_MAX: usize = 16;
/// Maximum size of a request, which is enough for the most packages that a run may install.
const REQUEST_BYTES_MAX: usize = 1 << 20;
/// Maximum size of a bundle, because a run holds the whole bundle in memory.
const BYTES_MAX: u64 = 32 << 20;

/// A node's prepared imports. A background task prepares one at a time, and stops when this is dropped.
pub struct PreparedImports {
    kept: Arc<Cache<PrepareOutcome>>,
    jobs: mpsc::Sender<Job>,
}

enum PrepareOutcome {
    Bundle(Bytes),
    Nothing { since: Instant },
}

struct Job {
    key: String,
    request: String,
    /// The workspace of the requesting run, which holds the packs.
    workspace: Arc<Workspace>,
}

/// The host interface of a job's internal run, and the only thing that the run can reach.
struct PrepareHost {
    job: Job,
    bundle: OnceLock<Vec<u8>>,
    /// Stops the run once the bundle has arrived, so that it does not wait for timers that packages have set.
    done: CancellationToken,
}

impl PreparedImports {
    /// Drops the bundles. They are prepared again when they are needed.
    pub fn release_cache(&self) {
        self.kept.evict_all();
    }

    /// Starts a cache of `bytes_max` whose bundles are built by runs with `limits`.
    pub fn start(node: &Jobs, workers: Workers, limits: RunLimits, bytes_max: u64) -> Self {
        let kept = Arc::new(Cache::new(bytes_max));
        let (jobs, waiting) = mpsc::channel(WAITING_MAX);
        let limits = RunLimits {
            timeout: TIMEOUT,
            ..limits
        };
        // Prevent a single bundle from evicting all the others.
        let each_max = BYTES_MAX.min(bytes_max / 2);
        let preparations = prepare_loop(waiting, workers, limits, Arc::clone(&kept), each_max);
        node.spawn("prepared imports", preparations);
        Self { kept, jobs }
    }

    /// Returns the bundle for a request. If there is none yet, queues a job and returns empty bytes without waiting.
    pub fn get(&self, request: String, workspace: &Arc<Workspace>) -> Bytes {
        let key = common::util::hex::encode(&Sha256::digest(&request));
        let known = cached_outcome(&self.kept, &key);
        let (state, bytes) = match known.as_deref() {
            Some(PrepareOutcome::Bundle(bytes)) => ("yes", bytes.clone()),
            None if request.len() <= REQUEST_BYTES_MAX => {
                let workspace = Arc::clone(workspace);
                drop(self.jobs.try_send(Job {
                    key,
                    request,
                    workspace,
                }));
                ("not_yet", Bytes::new())
            }
            Some(PrepareOutcome::Nothing { .. }) | None => ("no", Bytes::new()),
        };
        metrics::package_imported(state);
        bytes
    }
}

fn cached_outcome(kept: &Cache<PrepareOutcome>, key: &str) -> Option<Arc<PrepareOutcome>> {
    kept.get(key)
        .filter(|it| !matches!(**it, PrepareOutcome::Nothing { since } if since.elapsed() > RETRY))
}

async fn prepare_loop(
    mut waiting: mpsc::Receiver<Job>,
    workers: Workers,
    limits: RunLimits,
    kept: Arc<Cache<PrepareOutcome>>,
    each_max: u64,
) {
    while let Some(job) = waiting.recv().await {
        if cached_outcome(&kept, &job.key).is_some() {
            continue;
        }
        let key = job.key.clone();
        let bundle = Box::pin(prepare(job, &workers, limits)).await;
        let (bytes, made) = match bundle.filter(|it| it.len() as u64 <= each_max) {
            Some(bundle) => (bundle.len() as u64, PrepareOutcome::Bundle(bundle.into())),
            None => {
                let since = Instant::now();
                (0, PrepareOutcome::Nothing { since })
            }
        };
        kept.insert(&key, &Arc::new(made), bytes);
    }
}

async fn prepare(job: Job, workers: &Workers, limits: RunLimits) -> Option<Vec<u8>> {
    let request = RunRequest {
        code: CODE.to_owned(),
        language: Language::JavaScript,
        input_json: None,
        limits,
        reproducible: None,
        ask: RunAction::Run,
        secret_names: Vec::new(),
        features_json: String::new(),
        files: Some(job.workspace.sibling().file_settings(false).await),
        program: None,
    };
    let preparing = PrepareHost {
        job,
        bundle: OnceLock::new(),
        done: CancellationToken::new(),
    };
    let ended = workers.run(request, &preparing, preparing.done.clone());
    let outcome = ended.await.map(|it| match it.outcome {
        Outcome::Done(done) => format!("{:.200}", done.error.unwrap_or_default().message),
        other => format!("{other:?}"),
    });
    if preparing.bundle.get().is_none() {
        tracing::debug!(?outcome, "failed to prepare an import");
    }
    preparing.bundle.into_inner()
}

impl RunHost for PrepareHost {
    fn report_cpu_time(&self, _: Duration) -> SchedulingClass {
        SchedulingClass::Rest
    }

    fn print(&self, _: ConsoleLine) {}

    fn called_out(&self) -> bool {
        false
    }

    fn answer(&self, question: BlockingCall) -> BoxFuture<'_, BlockingResult> {
        let answered = match question.topic() {
            Topic::ReadPack => return self.job.workspace.answer(question, None).boxed(),
            Topic::Preparing if question.body.is_empty() => BlockingResult {
                reply: self.job.request.clone(),
                bytes: Bytes::new(),
            },
            Topic::Preparing => {
                drop(self.bundle.set(question.body));
                self.done.cancel();
                BlockingResult::unavailable()
            }
            _ => BlockingResult::unavailable(),
        };
        std::future::ready(answered).boxed()
    }
}
