//! Evaluates environment markers (PEP 508) and wheel tags for Pyodide.
//!
//! pep508_rs would do the former, but one of its dependencies has a licence that `deny.toml` does not allow.

use common::config::{PythonRequirement, python_package_name};
use pep440_rs::{Version, VersionSpecifier};
use serde::Deserialize;

const NESTING_MAX: usize = 16;

/// The interpreter that wheels must suit, as the `info` of Pyodide's lock file describes it.
#[derive(Clone, Deserialize)]
pub struct Platform {
    /// The version of CPython, such as `3.14.0`.
    pub python: String,
    /// The version of Pyodide's binary interface, such as `2026_0`.
    pub abi_version: String,
}

impl Platform {
    /// Parses the `Requires-Dist` values that apply to an extra, which may be empty. The error is the invalid value.
    pub fn requirements<'a>(
        &self,
        lines: &'a [String],
        extra: &str,
    ) -> Result<Vec<PythonRequirement>, &'a String> {
        let mut requirements = Vec::new();
        for line in lines {
            let (text, applies) = match line.split_once(';') {
                Some((text, marker)) => (text, self.evaluate(marker, extra).ok_or(line)?),
                None => (line.as_str(), true),
            };
            if applies {
                requirements.push(PythonRequirement::parse(text).ok_or(line)?);
            }
        }
        Ok(requirements)
    }

    /// Evaluates a marker for one extra, which may be empty. Returns `None` if the marker is invalid.
    pub fn evaluate(&self, marker: &str, extra: &str) -> Option<bool> {
        let mut parser = MarkerParser {
            platform: self,
            extra,
            rest: marker,
        };
        let value = parser.disjunction(0)?;
        parser.rest.trim().is_empty().then_some(value)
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

struct MarkerParser<'a> {
    platform: &'a Platform,
    extra: &'a str,
    rest: &'a str,
}

impl<'a> MarkerParser<'a> {
    fn disjunction(&mut self, depth: usize) -> Option<bool> {
        let mut value = self.conjunction(depth)?;
        while self.take("or") {
            value |= self.conjunction(depth)?;
        }
        Some(value)
    }

    fn conjunction(&mut self, depth: usize) -> Option<bool> {
        let mut value = self.comparison(depth)?;
        while self.take("and") {
            value &= self.comparison(depth)?;
        }
        Some(value)
    }

    fn comparison(&mut self, depth: usize) -> Option<bool> {
        if depth < NESTING_MAX && self.take("(") {
            let value = self.disjunction(depth + 1)?;
            return self.take(")").then_some(value);
        }
        let (left, is_left_extra) = self.operand()?;
        let operators = ["===", "==", "!=", "<=", ">=", "~=", "<", ">", "in", "not"];
        let operator = operators.into_iter().find(|operator| self.take(operator))?;
        if operator == "not" && !self.take("in") {
            return None;
        }
        let (right, is_right_extra) = self.operand()?;
        let is_equal = if is_left_extra || is_right_extra {
            python_package_name(left) == python_package_name(right)
        } else {
            left == right
        };
        let specifier = format!("{operator}{right}")
            .parse::<VersionSpecifier>()
            .ok();
        let as_versions = specifier
            .zip(left.parse::<Version>().ok())
            .map(|(specifier, version)| specifier.contains(&version));
        Some(as_versions.unwrap_or_else(|| match operator {
            "in" => right.contains(left),
            "not" => !right.contains(left),
            "!=" => !is_equal,
            "<" | ">" => false,
            _ => is_equal,
        }))
    }

    /// Returns the value of a string or a variable, and whether it is the variable `extra`.
    fn operand(&mut self) -> Option<(&'a str, bool)> {
        if let Some(quote) = ["'", "\""].into_iter().find(|quote| self.take(quote)) {
            let (text, rest) = self.rest.split_once(quote)?;
            self.rest = rest;
            return Some((text, false));
        }
        let is_name = |byte: &u8| byte.is_ascii_lowercase() || b"_.".contains(byte);
        let (name, rest) = self
            .rest
            .split_at(self.rest.bytes().take_while(is_name).count());
        self.rest = rest;
        let python = self.platform.python.as_str();
        let value = match name.replace('.', "_").as_str() {
            "extra" => self.extra,
            "python_version" => python.rsplit_once('.')?.0,
            "python_full_version" | "implementation_version" => python,
            "os_name" => "posix",
            "sys_platform" => "emscripten",
            "platform_system" => "Emscripten",
            "platform_machine" => "wasm32",
            "implementation_name" => "cpython",
            "platform_python_implementation" | "python_implementation" => "CPython",
            "platform_release" | "platform_version" => "",
            _ => return None,
        };
        Some((value, name == "extra"))
    }

    fn take(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_start();
        let after = self.rest.strip_prefix(token);
        self.rest = after.unwrap_or(self.rest);
        after.is_some()
    }
}
