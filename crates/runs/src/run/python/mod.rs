//! The limits and preconditions of Python runs.
//!
//! * `build`: the run that builds their template; `progress`: what they wait for meanwhile.
//! * `local_template`: the template of a process without sessions; `data_link`: `/mnt/data`.

mod build;
pub(super) mod data_link;
pub(super) mod local_template;
pub(super) mod progress;

use common::config::{Bound, PerLimit, RunConfig};
use common::util::{json_text, reserved_key};
use sessions::{PythonError, Target};

use super::error::Error;
use super::limits::Limits;
use super::runs::Inner;
use super::types::{ExecutionRequest, Language, LimitOverrides};

/// Enough to load the interpreter and pandas on a slow machine.
const TIMEOUT_MS: u64 = 120_000;
/// The code that builds the Python template. The console's notebook recognizes this text.
pub const PYTHON_SETUP_CODE: &str = "await __import__('_mcp_v8').warm_up()";
/// The code that builds the second template on top of the first. The console recognizes it too.
pub const PYTHON_PRELOAD_CODE: &str = "__import__('_mcp_v8').preload()";
/// The modules of the default packages that import SciPy.
const SCIPY_MODULES: [&str; 4] = ["scipy", "sklearn", "seaborn", "statsmodels"];

/// The warning for a run that had to load the interpreter, although the node has a template for that.
pub(super) fn slow_start_warning() -> String {
    "this run had to load Python, which is slow and takes storage, because its session or template began without it. \
     Next time, make the session's first run a Python one. Over HTTP, the upload, run or request that creates the \
     session can instead set `template` to \"python\""
        .to_owned()
}

/// The limits of a Python run whose request has no overrides. They lie between the configured defaults and maximums.
///
/// The heap and ArrayBuffer limits are not raised: they apply to the whole session, in which JavaScript must still fit.
pub fn python_defaults(config: &RunConfig) -> PerLimit<u64> {
    let limits = config.limits;
    let raised = |bound: Bound, wanted: u64| wanted.max(bound.default).min(bound.max);
    PerLimit {
        timeout_ms: raised(limits.timeout_ms, TIMEOUT_MS),
        memory_mb: raised(limits.memory_mb, config.python_memory_mb),
        ..limits.map(|bound| bound.default)
    }
}

/// Prepares an input or a signal for the code. Only JavaScript needs large integers as strings.
pub(super) fn json_for_code(json: &str, is_python: bool) -> String {
    let json = reserved_key::restore(json);
    if is_python {
        json.into_owned()
    } else {
        json_text::for_javascript(&json).into_owned()
    }
}

impl ExecutionRequest {
    /// Whether the request should start from the template with SciPy. A session may import it later, but every
    /// stateless run pays for the size of its template. A wrong guess costs only time.
    pub fn prefers_second_template(&self) -> bool {
        if matches!(self.target, Some(Target::Session(_))) {
            return true;
        }
        let files = self.files.iter().flat_map(|files| &files.inline);
        let mut modules = files.filter(|(path, _)| {
            [".py", ".ipynb"]
                .iter()
                .any(|end| path.as_str().ends_with(end))
        });
        self.language == Language::Python
            && (imports_scipy(&self.code)
                || modules.any(|(_, contents)| {
                    str::from_utf8(contents.as_bytes()).is_ok_and(imports_scipy)
                }))
    }
}

fn imports_scipy(code: &str) -> bool {
    let mut imports = code.lines().filter(|line| line.contains("import"));
    imports.any(|line| SCIPY_MODULES.iter().any(|module| line.contains(module)))
}

impl Limits {
    /// A template's build gets the node's maximums of time and memory.
    pub(super) fn python_setup(config: &RunConfig) -> Self {
        let limits = config.limits;
        let maximums = LimitOverrides {
            timeout_ms: Some(limits.timeout_ms.max),
            heap_mb: Some(limits.heap_mb.max),
            array_buffer_mb: Some(limits.array_buffer_mb.max),
            memory_mb: Some(limits.memory_mb.max),
            ..LimitOverrides::default()
        };
        Self::resolve_python(config, &maximums).expect("the maximums are valid limits")
    }

    /// Applies a request's overrides to Python's defaults.
    pub(super) fn resolve_python(
        config: &RunConfig,
        requested: &LimitOverrides,
    ) -> Result<Self, Error> {
        let requested = PerLimit::<Option<u64>>::from(*requested);
        let overrides = requested
            .zip(python_defaults(config))
            .map(|(requested, default)| requested.or(Some(default)));
        Ok(Self {
            language: Language::Python,
            ..Self::resolve(config, &overrides.into())?
        })
    }
}

impl Inner {
    /// Resolves the limits of a Python request, and checks that this node may run it. [`PythonError::Off`] implies that
    /// the request is otherwise valid.
    pub(super) fn python_limits(&self, request: &ExecutionRequest) -> Result<Limits, Error> {
        let limits = if [PYTHON_SETUP_CODE, PYTHON_PRELOAD_CODE].contains(&request.code.as_str()) {
            // A replay of a template's build needs as much as the build had.
            Limits::python_setup(&self.config)
        } else {
            Limits::resolve_python(&self.config, &request.options.limits)?
        };
        match self.config.python {
            Some(_) => Ok(limits),
            None => Err(PythonError::Off.into()),
        }
    }
}

impl From<PythonError> for Error {
    fn from(error: PythonError) -> Self {
        Self::Session(sessions::Error::Python(error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_respect_the_operator_and_the_machine() {
        let mut config = RunConfig::default();
        let defaults = python_defaults(&config);
        assert_eq!((defaults.timeout_ms, defaults.memory_mb), (120_000, 1024));
        config.limits.timeout_ms.max = 40_000;
        config.python_memory_mb = 400;
        let defaults = python_defaults(&config);
        assert_eq!((defaults.timeout_ms, defaults.memory_mb), (40_000, 400));
        config.limits.memory_mb.default = 512;
        assert_eq!(python_defaults(&config).memory_mb, 512);
    }
}
