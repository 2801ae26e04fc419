//! Finds the rules outside a working tree by which git converts its files. All functions block.

use std::io;
use std::path::Path;

use bytes::Bytes;
use gix_config::Source;

use super::access::GitDirectory;
use crate::projects::directory::{Occupant, ProjectDirectory};
use crate::projects::repository::{
    RULES_BYTES_MAX, configuration, read_optional, user_file, variable,
};

const ATTRIBUTES_KEY: &str = "core.attributesFile";
const DEFAULT_ATTRIBUTES: &str = "git/attributes";

/// The rules that apply to one repository.
pub(super) struct ConversionRules {
    /// The settings for line endings, as a section of a configuration file.
    pub settings: String,
    /// The system's attributes, followed by those of `core.attributesFile`.
    pub attributes: Bytes,
}

impl ConversionRules {
    pub fn read(
        project: &ProjectDirectory,
        tree: &Path,
        private: &GitDirectory,
        common: &GitDirectory,
    ) -> io::Result<Self> {
        // The parser's message could quote a credential.
        let config = configuration(Some(&private.path), Some(&common.path))
            .map_err(|_| io::Error::other("git's configuration is invalid"))?;
        let mut attributes = Vec::new();
        if variable("GIT_ATTR_NOSYSTEM").is_none() {
            attributes = read_optional(Path::new("/etc/gitattributes"));
        }
        if let Some(rules) = configured_attributes(&config, project, tree) {
            attributes.extend((!attributes.is_empty()).then_some(b'\n'));
            attributes.extend(rules);
        }
        Ok(Self {
            settings: line_ending_settings(&config),
            attributes: attributes.into(),
        })
    }
}

/// Reads `core.attributesFile`. A repository's own setting could name any file on the host, so it is followed only
/// inside the project.
fn configured_attributes(
    config: &gix_config::File,
    project: &ProjectDirectory,
    tree: &Path,
) -> Option<Vec<u8>> {
    let path = user_file(config.path(ATTRIBUTES_KEY), DEFAULT_ATTRIBUTES)?;
    let user_setting = config.path_filter(ATTRIBUTES_KEY, |file| {
        !matches!(file.source, Source::Local | Source::Worktree)
    });
    if path.is_absolute() && user_file(user_setting, DEFAULT_ATTRIBUTES).as_ref() == Some(&path) {
        return Some(read_optional(&path));
    }
    let path = tree.join(path).canonicalize().ok()?;
    let relative = path.strip_prefix(project.path.canonicalize().ok()?).ok()?;
    match project.read(relative.to_str()?, RULES_BYTES_MAX) {
        Ok(Occupant::File(file)) => Some(file.bytes.to_vec()),
        _ => None,
    }
}

/// The values may come from any included file, so only known ones are returned.
fn line_ending_settings(config: &gix_config::File) -> String {
    let has_value = |key: &str, expected: &[u8]| {
        config
            .string(key)
            .is_some_and(|value| value.eq_ignore_ascii_case(expected))
    };
    let autocrlf = if has_value("core.autocrlf", b"input") {
        "input"
    } else if matches!(config.boolean("core.autocrlf"), Ok(Some(true))) {
        "true"
    } else {
        "false"
    };
    let eol = if has_value("core.eol", b"crlf") {
        "crlf"
    } else {
        "native"
    };
    format!("[core]\n\tautocrlf = {autocrlf}\n\teol = {eol}\n")
}
