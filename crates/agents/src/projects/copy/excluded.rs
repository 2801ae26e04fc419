//! The ignored files that a workspace has received, which never enter a diff, an apply or a bundle.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::walk::{ProjectEntry, split};
use crate::projects::Error;
use crate::projects::directory::parents;

/// The list is part of an agent's settings, whose record is limited to 28 KiB.
const ENCODED_BYTES_MAX: usize = 20 << 10;

/// A set of files and directories, relative to the workspace. This is a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ExcludedPaths {
    paths: BTreeSet<String>,
    /// Names that are excluded in every directory. They shorten a list that would be too long.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    names: BTreeSet<String>,
}

impl ExcludedPaths {
    pub(super) fn new(paths: BTreeSet<String>, tracked: &[ProjectEntry]) -> Result<Self, Error> {
        let count = paths.len();
        let mut excluded = Self {
            paths,
            names: BTreeSet::new(),
        };
        if !excluded.fits() {
            let tracked_names: BTreeSet<_> =
                tracked.iter().map(|entry| split(&entry.path).1).collect();
            let mut earlier_names = BTreeSet::new();
            for path in &excluded.paths {
                let name = split(path).1;
                if !tracked_names.contains(name) && !earlier_names.insert(name) {
                    excluded.names.insert(name.to_owned());
                }
            }
            excluded
                .paths
                .retain(|path| !excluded.names.contains(split(path).1));
        }
        if excluded.fits() {
            Ok(excluded)
        } else {
            Err(Error::TooManyIgnored { count })
        }
    }

    fn fits(&self) -> bool {
        serde_json::to_vec(self).is_ok_and(|json| json.len() <= ENCODED_BYTES_MAX)
    }

    pub fn is_empty(&self) -> bool {
        self.paths.is_empty() && self.names.is_empty()
    }

    /// Whether a path is excluded, or lies in an excluded directory.
    pub fn contains(&self, path: &str) -> bool {
        parents(path)
            .chain([path])
            .any(|prefix| self.paths.contains(prefix) || self.names.contains(split(prefix).1))
    }

    /// Each path with a leading slash, and each name without one.
    pub fn literals(&self) -> Vec<String> {
        let paths = self.paths.iter().map(|path| format!("/{path}"));
        paths.chain(self.names.iter().cloned()).collect()
    }

    /// The same set as lines of a `.gitignore`.
    pub fn patterns(&self) -> Vec<String> {
        self.literals()
            .iter()
            .map(|literal| escape(literal))
            .collect()
    }
}

/// Turns a path into an ignore rule that matches nothing else.
pub(in crate::projects) fn escape(literal: &str) -> String {
    let mut pattern = String::new();
    for character in literal.chars() {
        match character {
            // The syntax has no escape for a line break.
            '\n' | '\r' => pattern.push('?'),
            '\\' | '*' | '?' | '[' | ' ' | '!' | '#' => pattern.extend(['\\', character]),
            _ => pattern.push(character),
        }
    }
    pattern
}
