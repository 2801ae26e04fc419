//! A project's replacements for the ranges of dependencies: npm's and pnpm's `overrides`, and Yarn's `resolutions`.
//!
//! Every form becomes a rule that matches the chain of packages from the project to a dependency.

use std::collections::HashSet;

use nodejs_semver::{Range, Version};
use serde_json::Value;

use super::requirement::{Requirement, Versions, split_specifier};
use super::yaml::fields;

const RULES_MAX: usize = 1000;
const STEPS_MAX: usize = 16;
const KEY_BYTES_MAX: usize = 1024;

/// The rules of a project. Those that were added first have priority.
#[derive(Default)]
pub struct Overrides {
    rules: Vec<Rule>,
}

/// One override.
pub struct Rule {
    /// The dependents, and last the dependency itself.
    steps: Vec<Step>,
    /// The range that replaces the dependency's own.
    pub range: String,
    dialect: Dialect,
    /// The lowest rank wins, and among equals the rule of the nearest dependent.
    rank: usize,
}

/// The package manager whose syntax and meaning a table has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    Npm,
    Pnpm,
    YarnClassic,
    YarnBerry,
}

#[derive(Clone)]
struct Step {
    name: String,
    filter: Filter,
    /// Whether other packages may come between the previous step and this one.
    is_deep: bool,
}

#[derive(Clone)]
enum Filter {
    Any,
    /// The range that the dependent declares must overlap with this one.
    Overlaps(Box<Range>),
    /// The chosen version must be in this range.
    Contains(Box<Range>),
    /// The dependent must declare exactly this text.
    Spelled(String),
}

/// How far the chain of a package's dependents has matched the rules.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Scope {
    /// False for the project's own dependencies.
    pub is_nested: bool,
    /// Each rule that has begun to match, and its next step. The nearest match is first.
    begun: Vec<(usize, usize)>,
}

/// Why a table of overrides is not accepted.
#[derive(Debug, thiserror::Error)]
pub enum OverrideError {
    #[error("the override {key:.100} is invalid or has an unsupported form")]
    Invalid { key: String },
    #[error("it has more than {RULES_MAX} overrides")]
    Many,
    #[error("its overrides are a list; write them as an object of names and versions")]
    List,
}

impl Overrides {
    /// Adds the rules of one table. `$name` refers to a dependency of `manifest`.
    pub fn add(
        &mut self,
        table: &Value,
        dialect: Dialect,
        manifest: &Value,
    ) -> Result<(), OverrideError> {
        let first = self.rules.len();
        if table.as_array().is_some_and(|list| !list.is_empty()) {
            return Err(OverrideError::List);
        }
        if dialect == Dialect::Npm {
            self.add_nested(table, &[])?;
        } else {
            for (key, range) in fields(table) {
                let steps = match dialect {
                    Dialect::Pnpm => pnpm_steps(key),
                    _ => yarn_steps(key, dialect),
                };
                self.push(key, steps, range.as_str(), dialect)?;
            }
        }
        for (index, rule) in self.rules.iter_mut().enumerate().skip(first) {
            rule.rank = if rule.is_yarn() { index } else { first };
            if let Some(range) = referenced_range(&rule.range, manifest) {
                rule.range = format!("{range:.2000}");
            }
        }
        Ok(())
    }

    fn add_nested(&mut self, table: &Value, outer: &[Step]) -> Result<(), OverrideError> {
        for (key, value) in fields(table).filter(|(key, _)| *key != ".") {
            let steps = Step::parse(key, true, Filter::Overlaps)
                .filter(|_| outer.len() < STEPS_MAX && (value.is_string() || value.is_object()))
                .map(|step| [outer, &[step]].concat())
                .ok_or_else(|| OverrideError::Invalid { key: key.clone() })?;
            self.add_nested(value, &steps)?;
            // Without a value, npm restricts the package to the range in its key.
            let own = value.as_str().or_else(|| value["."].as_str());
            let range = own.unwrap_or_else(|| split_specifier(key).1);
            if !matches!(range, "" | "*") {
                self.push(key, Some(steps), Some(range), Dialect::Npm)?;
            }
        }
        Ok(())
    }

    fn push(
        &mut self,
        key: &str,
        steps: Option<Vec<Step>>,
        range: Option<&str>,
        dialect: Dialect,
    ) -> Result<(), OverrideError> {
        let steps = steps.filter(|steps| (1..=STEPS_MAX).contains(&steps.len()));
        let (steps, range) = steps.zip(range).ok_or_else(|| OverrideError::Invalid {
            key: key.to_owned(),
        })?;
        if self.rules.len() == RULES_MAX {
            return Err(OverrideError::Many);
        }
        self.rules.push(Rule {
            steps,
            range: range.to_owned(),
            dialect,
            rank: 0,
        });
        Ok(())
    }

    /// Returns the rule for a dependency that a package in `scope` declares.
    pub fn find(&self, scope: &Scope, name: &str, range: &str, is_peer: bool) -> Option<&Rule> {
        let applies = |&(index, step): &(usize, usize)| {
            let rule = &self.rules[index];
            let is_spared = (is_peer && rule.is_yarn())
                || (!scope.is_nested && rule.dialect == Dialect::YarnClassic);
            !is_spared
                && step + 1 == rule.steps.len()
                && rule.steps[step].matches(name, range, None)
        };
        self.pending(scope)
            .filter(applies)
            .map(|(index, _)| &self.rules[index])
            .min_by_key(|rule| rule.rank)
    }

    /// Returns the scope of a package that one in `scope` depends on.
    pub fn enter(
        &self,
        scope: &Scope,
        name: &str,
        range: &str,
        version: Option<&Version>,
    ) -> Scope {
        let advanced = self.pending(scope).filter_map(|(index, step)| {
            let steps = &self.rules[index].steps;
            (step + 1 < steps.len() && steps[step].matches(name, range, version))
                .then_some((index, step + 1))
        });
        let earlier = scope.begun.iter().copied();
        let waiting = earlier.filter(|&(index, step)| self.rules[index].steps[step].is_deep);
        let mut seen = HashSet::new();
        Scope {
            is_nested: true,
            begun: advanced
                .chain(waiting)
                .filter(|state| seen.insert(*state))
                .collect(),
        }
    }

    /// Each rule and step that the next package could match.
    fn pending(&self, scope: &Scope) -> impl Iterator<Item = (usize, usize)> {
        let starting = (0..self.rules.len())
            .filter(move |&index| !scope.is_nested || self.rules[index].steps[0].is_deep);
        let begun = scope.begun.iter().copied();
        begun.chain(starting.map(|index| (index, 0)))
    }
}

impl Rule {
    /// Whether the dependency is to be left out.
    pub fn is_removal(&self) -> bool {
        self.range == "-"
    }

    fn is_yarn(&self) -> bool {
        matches!(self.dialect, Dialect::YarnClassic | Dialect::YarnBerry)
    }
}

impl Step {
    /// Parses `name` or `name@range`.
    fn parse(text: &str, is_deep: bool, filter: fn(Box<Range>) -> Filter) -> Option<Self> {
        let (name, range) = split_specifier(text.trim());
        let filter = match Requirement::parse(name, range).ok()?.versions {
            Versions::Any => Filter::Any,
            Versions::Range(range) => filter(range),
            Versions::Tag => Filter::Spelled(range.to_owned()),
        };
        Some(Self {
            name: name.to_owned(),
            filter,
            is_deep,
        })
    }

    fn matches(&self, name: &str, range: &str, version: Option<&Version>) -> bool {
        if self.name != name {
            return false;
        }
        match &self.filter {
            Filter::Any => true,
            Filter::Overlaps(own) => match Requirement::parse(name, range).map(|it| it.versions) {
                Ok(Versions::Range(declared)) => declared.allows_any(own),
                _ => true,
            },
            Filter::Contains(own) => version.is_some_and(|version| own.satisfies(version)),
            Filter::Spelled(own) => own == range.trim_start_matches("npm:"),
        }
    }
}

/// Parses `child` or `parent>child`. A `>` after `@`, a space or `|` belongs to a range.
fn pnpm_steps(key: &str) -> Option<Vec<Step>> {
    let mut signs = key.match_indices('>').map(|(position, _)| position);
    match signs.find(|&position| !key[..position].ends_with(['@', ' ', '|'])) {
        Some(position) => Some(vec![
            Step::parse(&key[..position], true, Filter::Contains)?,
            Step::parse(&key[position + 1..], false, Filter::Overlaps)?,
        ]),
        None => Some(vec![Step::parse(key, true, Filter::Overlaps)?]),
    }
}

/// Parses a path such as `child`, `parent/child` or `**/parent/**/child`. In Yarn 1, it starts at the project.
fn yarn_steps(key: &str, dialect: Dialect) -> Option<Vec<Step>> {
    if key.len() > KEY_BYTES_MAX {
        return None;
    }
    let mut steps = Vec::new();
    let mut is_deep = dialect == Dialect::YarnBerry;
    let mut parts = key.split('/').peekable();
    while let Some(part) = parts.next() {
        if part == "**" {
            is_deep = true;
            continue;
        }
        let text = match part.starts_with('@') {
            true => format!("{part}/{}", parts.next()?),
            false => part.to_owned(),
        };
        let is_last = parts.peek().is_none();
        let mut step = Step::parse(&text, is_deep, Filter::Contains)?;
        let range = split_specifier(&text).1;
        if is_last && !range.is_empty() {
            step.filter = Filter::Spelled(range.trim_start_matches("npm:").to_owned());
        }
        step.is_deep |= is_last && steps.is_empty();
        steps.push(step);
        is_deep = false;
    }
    // A path that ends in `**` names no package.
    (!is_deep).then_some(steps)
}

fn referenced_range<'a>(value: &str, manifest: &'a Value) -> Option<&'a str> {
    let name = value.strip_prefix('$')?;
    [
        "devDependencies",
        "optionalDependencies",
        "dependencies",
        "peerDependencies",
    ]
    .into_iter()
    .find_map(|table| manifest[table][name].as_str())
}
