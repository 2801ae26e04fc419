//! Pyodide's values for environment markers (PEP 508) and wheel tags.

use pep508_rs::{MarkerEnvironment, MarkerEnvironmentBuilder};
use serde::Deserialize;

/// The interpreter that wheels must suit, as the `info` of Pyodide's lock file describes it.
#[derive(Clone, Deserialize)]
pub struct Platform {
    /// The version of CPython, such as `3.14.0`.
    pub python: String,
    /// The version of Pyodide's binary interface, such as `2026_0`.
    pub abi_version: String,
}

impl Platform {
    /// Returns `None` if the version of CPython is invalid.
    pub fn environment(&self) -> Option<MarkerEnvironment> {
        let values = MarkerEnvironmentBuilder {
            implementation_name: "cpython",
            implementation_version: &self.python,
            os_name: "posix",
            platform_machine: "wasm32",
            platform_python_implementation: "CPython",
            platform_release: "",
            platform_system: "Emscripten",
            platform_version: "",
            python_full_version: &self.python,
            python_version: self.python.rsplit_once('.')?.0,
            sys_platform: "emscripten",
        };
        values.try_into().ok()
    }

    /// Whether the interpreter can load a wheel with these tags. Each may list alternatives, as in `py2.py3`.
    pub(super) fn supports(&self, pythons: &str, abis: &str, platforms: &str) -> bool {
        let minor = self.python.split('.').nth(1);
        let minor: u64 = minor.and_then(|digits| digits.parse().ok()).unwrap_or(0);
        let own = format!("cp3{minor}");
        let is_up_to_own = |tag: &str, prefix: &str| {
            let number = tag
                .strip_prefix(prefix)
                .and_then(|digits| digits.parse::<u64>().ok());
            number.is_some_and(|number| number <= minor)
        };
        let is_interpreter = |python: &str, abi: &str| match abi {
            "none" => python == "py3" || python == own || is_up_to_own(python, "py3"),
            "abi3" => is_up_to_own(python, "cp3"),
            _ => abi == own && python == own,
        };
        let suffix = format!("_{}_wasm32", self.abi_version);
        let is_platform = |tag: &str| {
            tag == "any" || matches!(tag.strip_suffix(&suffix), Some("pyemscripten" | "pyodide"))
        };
        platforms.split('.').any(is_platform)
            && pythons
                .split('.')
                .any(|python| abis.split('.').any(|abi| is_interpreter(python, abi)))
    }
}
