//! Runs scripts in forks of the old heap. A fork is discarded, and can only read and write its own files.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use base::erased::boxed;
use common::caller::{Owner, Role};
use futures::future::BoxFuture;
use serde::de::DeserializeOwned;
use serde_json::json;
use sessions::{HeapId, HeapInspection, Sessions, language_of};
use supervisor::{
    BlockingResult, ConsoleLine, Language, Outcome, RunAction, RunHost, RunLimits, RunRequest,
    SchedulingClass,
};
use worker_protocol::{BlockingCall, Done, Packing, RunFileSettings, Topic};

use super::error::Stage;
use super::report::{JavaScriptValues, PythonExclusions, PythonValues};
use super::tree::StoredTree;
use super::{Error, scripts};
use crate::executions::Executions;
use crate::run::Status;
use crate::workspace::{FileLookup, FilePath, FileQuery, Workspace, Workspaces};

/// The node reads the code of the latest runs, within these limits, to find out where functions were defined.
const HISTORY_RUNS_MAX: usize = 5000;
const HISTORY_READ_BYTES_MAX: usize = 64 << 20;
/// The script gets this much of that code. The longest runs are left out, because they are mostly data.
const HISTORY_BYTES_MAX: usize = 4 << 20;
/// A worker lists at most this many variables of each kind.
const VARIABLES_MAX: usize = 10_000;
/// A run may be waiting, and the session's own code can keep a script from ending.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(120);
/// A listing has the contents that are in the worker's memory, in base64.
const RESULT_BYTES_MAX: u64 = 64 << 20;

/// The latest engine whose built-ins were described, and that description. Sessions leave one engine at a time.
static BASELINE: Mutex<Option<(Vec<u8>, String)>> = Mutex::new(None);

/// A script's result, and the file that it has written.
pub(super) struct Extraction<T> {
    pub result: T,
    pub values: StoredTree,
}

pub(super) struct Extractor<'a> {
    executions: &'a Executions,
    sessions: &'a Sessions,
    owner: &'a Owner,
    heap: HeapId,
}

/// Serves the packs of the fork's files, and nothing else: no mounts, packages, tools or commands.
struct PackHost(Arc<Workspace>);

impl RunHost for PackHost {
    fn report_cpu_time(&self, _cpu: Duration) -> SchedulingClass {
        SchedulingClass::Even
    }

    fn print(&self, _line: ConsoleLine) {}

    fn called_out(&self) -> bool {
        false
    }

    fn answer(&self, call: BlockingCall) -> BoxFuture<'_, BlockingResult> {
        Box::pin(async move {
            match call.topic() {
                // Python imports from the wheels that the heap has. A replay gets no others.
                Topic::ReadPack | Topic::StorePack | Topic::Python | Topic::Package => {
                    self.0.answer(call, None).await
                }
                _ => BlockingResult::unavailable(),
            }
        })
    }
}

impl<'a> Extractor<'a> {
    pub fn new(executions: &'a Executions, owner: &'a Owner, heap: HeapId) -> Result<Self, Error> {
        Ok(Self {
            executions,
            sessions: executions.sessions()?,
            owner,
            heap,
        })
    }

    fn workspaces(&self) -> &Workspaces {
        self.executions.runs().workspaces()
    }

    /// Returns whether the heap has Python, and its files. No code of the session has run in that fork.
    #[boxed]
    pub async fn files(&self) -> Result<(bool, StoredTree), Error> {
        let tmp = FilePath::of_request("/tmp").expect("a constant path");
        let paths = [FilePath::workspace(), tmp];
        let found = self
            .run(Language::JavaScript, scripts::HAS_PYTHON.to_owned(), &paths)
            .await?;
        Ok((found.result, found.values))
    }

    #[boxed]
    pub async fn python(
        &self,
        exclusions: &PythonExclusions,
    ) -> Result<Extraction<PythonValues>, Error> {
        let code = scripts::extract_python(&json!(exclusions));
        self.run(Language::Python, code, &[scripts::path("python")])
            .await
    }

    #[boxed]
    pub async fn javascript(
        &self,
        python_names: BTreeSet<String>,
    ) -> Result<Extraction<JavaScriptValues>, Error> {
        let (history, is_history_complete) = self.history().await?;
        let code = scripts::extract_javascript(&json!({
            "names": self.javascript_names(&python_names).await?,
            "history": history,
            "isHistoryComplete": is_history_complete,
            "baseline": self.baseline().await?,
        }));
        let mut found: Extraction<JavaScriptValues> = self
            .run(Language::JavaScript, code, &[scripts::path("javascript")])
            .await?;
        for pack in &found.result.packs {
            let workspaces = self.workspaces();
            if !workspaces
                .is_pack_in_history(Some(self.heap), *pack)
                .await?
            {
                return Err(Error::Malformed(Stage::Reading));
            }
            found.values.package_packs.insert(*pack);
        }
        Ok(found)
    }

    /// Describes the built-ins of the old engine, as they are before any code has changed them.
    #[boxed]
    async fn baseline(&self) -> Result<String, Error> {
        let engine = self.sessions.commit_at(self.heap).await?.engine_id;
        let cached = BASELINE
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        if let Some((_, baseline)) = cached.filter(|(described, _)| *described == engine) {
            return Ok(baseline);
        }
        let inspection = HeapInspection {
            code: scripts::survey_javascript(),
            input_json: "null".to_owned(),
            limits: self.limits(),
        };
        let done = self
            .sessions
            .inspect_at(self.owner, Some(&engine[..]), None, inspection, None)
            .await?;
        let baseline: String =
            serde_json::from_str(done.result_json.as_deref().unwrap_or_default())
                .map_err(|_| Error::Malformed(Stage::Reading))?;
        *BASELINE.lock().unwrap_or_else(PoisonError::into_inner) = Some((engine, baseline.clone()));
        Ok(baseline)
    }

    /// Only the worker can list `let`, `const` and `class` declarations, and its list includes Python's variables.
    async fn javascript_names(
        &self,
        python_names: &BTreeSet<String>,
    ) -> Result<BTreeSet<String>, Error> {
        let request = RunRequest {
            ask: RunAction::Globals,
            ..self.request(Language::JavaScript, String::new())
        };
        let done = self.execute(request, &self.workspace()).await?;
        if !done.globals_told {
            return Err(Error::Unsupported);
        }
        if done.globals.len() >= VARIABLES_MAX {
            let count_max = VARIABLES_MAX;
            return Err(Error::TooManyVariables { count_max });
        }
        let listed: BTreeSet<_> = done.globals.into_iter().map(|global| global.name).collect();
        // A Python variable is listed with this suffix if JavaScript has one of the same name.
        let python_entries: BTreeSet<_> = python_names
            .iter()
            .map(|name| {
                Some(format!("{name} (Python)"))
                    .filter(|entry| listed.contains(entry))
                    .unwrap_or_else(|| name.clone())
            })
            .collect();
        Ok(&listed - &python_entries)
    }

    /// Returns the code of the heap's JavaScript runs, and whether that is all of it.
    async fn history(&self) -> Result<(Vec<String>, bool), Error> {
        let (runs, is_complete) = self.read_history().await?;
        let count = runs.len();
        let mut history = Vec::from_iter(runs);
        history.sort_by_key(String::len);
        let mut bytes = 0;
        history.retain(|code| {
            bytes += code.len();
            bytes <= HISTORY_BYTES_MAX
        });
        let is_complete = is_complete && history.len() == count;
        Ok((history, is_complete))
    }

    async fn read_history(&self) -> Result<(BTreeSet<String>, bool), Error> {
        let mut history = BTreeSet::new();
        let mut bytes = 0;
        let mut next = Some(self.heap);
        for _ in 0..HISTORY_RUNS_MAX {
            let Some(heap) = next else {
                return Ok((history, true));
            };
            let commit = self.sessions.commit_at(heap).await?;
            if !matches!(
                language_of(&commit.language),
                Some(Language::Python | Language::Bash)
            ) {
                let (code, _, _) = self.sessions.run_of(heap).await?;
                bytes += code.len();
                if bytes > HISTORY_READ_BYTES_MAX {
                    break;
                }
                history.insert(code);
            }
            if commit.is_trimmed() {
                break;
            }
            next = HeapId::parent_of(&commit)?;
        }
        Ok((history, false))
    }

    /// Runs a script whose result is a string of JSON, and stores what it leaves at `paths`.
    #[boxed]
    async fn run<T: DeserializeOwned + Send>(
        &self,
        language: Language,
        code: String,
        paths: &[FilePath],
    ) -> Result<Extraction<T>, Error> {
        let workspace = self.workspace();
        let query = FileQuery {
            paths,
            deep: true,
            all_contents: true,
        };
        let settings = workspace.file_settings(true).await;
        let request = RunRequest {
            files: Some(RunFileSettings {
                // A full workspace must have space for the values.
                workspace_mb: settings.workspace_mb.saturating_mul(2),
                // The listing has the contents that are still in memory.
                packing: Packing::WhenFull.into(),
                wanted: Some(query.json()),
                ..settings
            }),
            ..self.request(language, code)
        };
        let done = self.execute(request, &workspace).await?;
        let result = serde_json::from_str(done.result_json.as_deref().unwrap_or_default())
            .and_then(|json: String| serde_json::from_str(&json))
            .map_err(|_| Error::Malformed(Stage::Reading))?;
        let listings = FileLookup::parse_all(&done).map_err(|_| Error::Unsupported)?;
        let listings = listings.into_iter().collect::<Result<Vec<_>, _>>();
        let listings = listings.map_err(|_| Error::Malformed(Stage::Reading))?;
        if listings.len() != paths.len() {
            return Err(Error::Malformed(Stage::Reading));
        }
        let trees = paths.iter().cloned().zip(listings).collect();
        let values = StoredTree::of_listings(self.workspaces(), &workspace, trees).await?;
        Ok(Extraction { result, values })
    }

    fn workspace(&self) -> Arc<Workspace> {
        let workspaces = self.workspaces().clone();
        let config = &self.executions.runs().config().workspace;
        let projects = config.project_access(self.owner, Role::User);
        let workspace = Workspace::new(workspaces, self.owner, None, projects);
        workspace.start_heap.get_or_init(|| self.heap);
        workspace
    }

    fn limits(&self) -> RunLimits {
        let mut limits = self.executions.runs().largest_limits();
        limits.result_bytes_max = RESULT_BYTES_MAX;
        limits.timeout = limits.timeout.min(SCRIPT_TIMEOUT);
        limits
    }

    fn request(&self, language: Language, code: String) -> RunRequest {
        RunRequest {
            code,
            language,
            input_json: None,
            limits: self.limits(),
            reproducible: None,
            ask: RunAction::Run,
            secret_names: Vec::new(),
            features_json: String::new(),
            program: None,
            files: None,
        }
    }

    async fn execute(
        &self,
        request: RunRequest,
        workspace: &Arc<Workspace>,
    ) -> Result<Done, Error> {
        let host = Arc::new(PackHost(Arc::clone(workspace)));
        let outcome = self
            .sessions
            .extract(self.owner, self.heap, request, host)
            .await?;
        let status = match outcome {
            Outcome::Done(done) if done.error.is_none() => return Ok(done),
            Outcome::Done(done) => {
                tracing::debug!(error = ?done.error, "the script that reads a heap's values failed");
                Status::Failed
            }
            Outcome::TimedOut(_) => Status::TimedOut,
            Outcome::OutOfMemory(_) => Status::OutOfMemory,
            _ => Status::Crashed,
        };
        Err(Error::Script {
            stage: Stage::Reading,
            status,
        })
    }
}
