//! Answers the blocking calls of the worker's `python_runtime.js`. Older engines use the same JSON.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base::jobs::Jobs;
use futures::future::BoxFuture;
use runs::workspace::{Failure, PythonSource, Workspace};
use serde::Deserialize;
use serde_json::{Value, json};
use supervisor::{RunLimits, Workers};
use tokio::sync::watch;

use super::bytecode::{BytecodeCache, SourceArchive};
use super::distribution::Wheel;
use super::error::Error;
use super::second_template::PRELOADED_PACKAGES;
use super::sources::Sources;
use super::supply::{Supply, TIME_ZONE_PACKAGE, Wanted};

/// How long a heap without an interpreter waits for the distribution. The run's own time limit also applies.
const OPEN_TIMEOUT: Duration = Duration::from_secs(600);
/// How long an import waits for the distribution before the heap uses its own wheels.
const LIST_TIMEOUT: Duration = Duration::from_secs(20);

/// Serves this node's distribution. Cheap to clone.
#[derive(Clone)]
pub struct Provider {
    sources: Arc<Sources>,
    state: watch::Sender<State>,
    /// Unset in a process that executes only one run.
    bytecode: Arc<OnceLock<BytecodeCache>>,
    /// Changes whenever code installs a package of the second template.
    preloaded_installs: watch::Sender<()>,
    /// For the build of a template, the packages that it may install. It learns nothing else of the operator's list.
    build_packages: Option<Vec<(&'static str, &'static str)>>,
}

#[derive(Clone)]
enum State {
    Pending,
    Failed(Arc<str>),
    Ready(Arc<Supply>),
}

/// `pyodide` is the version that the heap has loaded.
#[derive(Deserialize)]
#[serde(tag = "operation", rename_all = "snake_case")]
enum Request {
    Open,
    List {
        pyodide: String,
    },
    Install {
        pyodide: String,
        name: String,
    },
    Resolve {
        pyodide: String,
        wanted: Wanted,
        installed: BTreeMap<String, String>,
    },
    Bytecode {
        pyodide: String,
        source: SourceArchive,
    },
}

impl Provider {
    pub fn new(sources: Arc<Sources>) -> Self {
        Self {
            sources,
            state: watch::Sender::new(State::Pending),
            preloaded_installs: watch::Sender::default(),
            build_packages: None,
            bytecode: Arc::default(),
        }
    }

    pub fn enable_bytecode(&self, jobs: &Jobs, workers: Workers, largest_limits: RunLimits) {
        self.bytecode.get_or_init(|| {
            BytecodeCache::start(jobs, Arc::clone(&self.sources), workers, largest_limits)
        });
    }

    pub fn for_build(
        sources: Arc<Sources>,
        supply: Arc<Supply>,
        packages: Vec<(&'static str, &'static str)>,
    ) -> Self {
        Self {
            state: watch::Sender::new(State::Ready(supply)),
            build_packages: Some(packages),
            ..Self::new(sources)
        }
    }

    pub fn publish(&self, supply: Supply) -> Arc<Supply> {
        let supply = Arc::new(supply);
        self.state.send_replace(State::Ready(Arc::clone(&supply)));
        supply
    }

    /// Returns the distribution that was published last.
    pub fn current(&self) -> Option<Arc<Supply>> {
        match &*self.state.borrow() {
            State::Ready(supply) => Some(Arc::clone(supply)),
            _ => None,
        }
    }

    pub fn watch_preloaded_installs(&self) -> watch::Receiver<()> {
        self.preloaded_installs.subscribe()
    }

    /// Reports why there is no distribution, unless there is one.
    pub fn fail(&self, reason: Arc<str>) {
        self.state.send_modify(|state| {
            if !matches!(state, State::Ready(_)) {
                *state = State::Failed(reason);
            }
        });
    }

    async fn supply(&self, timeout: Duration) -> Result<Arc<Supply>, Failure> {
        let mut states = self.state.subscribe();
        let settled = states.wait_for(|state| !matches!(state, State::Pending));
        drop(tokio::time::timeout(timeout, settled).await);
        match &*self.state.borrow() {
            State::Ready(supply) => Ok(Arc::clone(supply)),
            State::Failed(reason) => Err(unavailable(reason)),
            State::Pending => Err(unavailable(
                "the node is still setting up Python; try again",
            )),
        }
    }

    async fn compatible_supply(&self, pyodide: &str) -> Result<Arc<Supply>, Failure> {
        let supply = self.supply(LIST_TIMEOUT).await?;
        let current = &supply.distribution.pyodide;
        if current != pyodide {
            return Err(unavailable(format!(
                "this session runs Pyodide {pyodide:.40}, and the node's packages are for {current}; use a new session"
            )));
        }
        Ok(supply)
    }

    async fn respond(&self, request: &str, workspace: &Workspace) -> Result<Value, Failure> {
        let request: Request =
            serde_json::from_str(request).map_err(|error| Failure::new("EINVAL", error))?;
        match request {
            Request::Open => {
                let supply = self.supply(OPEN_TIMEOUT).await?;
                for archive in supply.distribution.archives() {
                    supply.grant(archive, workspace);
                }
                Ok(json!(supply.distribution))
            }
            Request::List { pyodide } => {
                let mut packages = self.sources.config.offered_packages();
                if let Some(offered) = &self.build_packages {
                    packages.on_demand.clone_from(offered);
                    packages.prefixes.clear();
                }
                let listed: Vec<_> = packages
                    .preloaded
                    .iter()
                    .map(|package| &package.name)
                    .collect();
                let mut reply = json!({
                    "listed": listed, "implied": [TIME_ZONE_PACKAGE],
                    "on_demand": packages.on_demand, "prefixes": packages.prefixes,
                });
                match self.compatible_supply(&pyodide).await {
                    Ok(supply) => {
                        reply["wheels"] = supply.distribution.wheels.iter().map(summary).collect()
                    }
                    Err(failure) => reply["reason"] = failure.message.into(),
                }
                Ok(reply)
            }
            Request::Install { pyodide, name } => {
                let supply = self.compatible_supply(&pyodide).await?;
                let wheel = supply
                    .distribution
                    .wheels
                    .iter()
                    .find(|wheel| wheel.name == name);
                let wheel = wheel.ok_or(Error::Denied { name })?;
                supply.grant(&wheel.archive, workspace);
                Ok(json!({"file_name": wheel.file_name, "archive": wheel.archive}))
            }
            Request::Resolve {
                pyodide,
                wanted,
                installed,
            } => {
                let supply = self.compatible_supply(&pyodide).await?;
                let wheels = supply
                    .extend(&self.sources, &wanted, &installed, workspace)
                    .await?;
                if wheels
                    .iter()
                    .any(|wheel| PRELOADED_PACKAGES.contains(&wheel.name.as_str()))
                {
                    self.preloaded_installs.send_replace(());
                }
                let describe = |wheel: &Wheel| {
                    // A template's response is also the record of its wheels.
                    let mut fields = if self.build_packages.is_some() {
                        json!(wheel)
                    } else {
                        summary(wheel)
                    };
                    fields["file_name"] = json!(wheel.file_name);
                    fields["archive"] = json!(wheel.archive);
                    fields
                };
                Ok(json!({"wheels": wheels.iter().map(describe).collect::<Value>()}))
            }
            Request::Bytecode { pyodide, source } => {
                // An import can do without bytecode, so it does not wait for the set-up.
                let supply = self.supply(Duration::ZERO).await?;
                let cache = self.bytecode.get();
                let bundle = match cache.filter(|_| supply.distribution.pyodide == pyodide) {
                    Some(cache) => cache.grant(source, supply, workspace).await,
                    None => None,
                };
                Ok(bundle.map_or_else(|| json!({}), |bundle| json!({"bundle": bundle})))
            }
        }
    }
}

impl PythonSource for Provider {
    fn answer<'a>(
        &'a self,
        request: &'a str,
        workspace: &'a Workspace,
    ) -> BoxFuture<'a, Result<Value, Failure>> {
        Box::pin(self.respond(request, workspace))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Denied { .. } => Self::new("package_denied", error),
            _ => unavailable(error),
        }
    }
}

/// Omits the hashes, because every run that asks for the list stores it.
fn summary(wheel: &Wheel) -> Value {
    json!({
        "name": wheel.name, "version": wheel.version, "imports": wheel.imports, "depends": wheel.depends,
        "install_dir": wheel.install_dir,
    })
}

fn unavailable(reason: impl ToString) -> Failure {
    Failure::new("python_unavailable", reason)
}
