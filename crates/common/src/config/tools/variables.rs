//! Expands the variables in a server's settings.
//!
//! Environment variables are expanded at startup. A reference to a secret stays in the [`Template`], because the value
//! of a secret can change while the node runs.

use std::path::PathBuf;

use super::error::ServerProblem;
use crate::config::SecretText;

/// Other clients' names for the directory that a file configures.
const WORKSPACE_ALIASES: [&str; 6] = [
    "workspaceRoot",
    "workspacePath",
    "cwd",
    "extensionPath",
    "CLAUDE_PROJECT_DIR",
    "CLAUDE_PLUGIN_ROOT",
];
/// The variable for a directory that only one owner or session uses.
pub(super) const PRIVATE_DIRECTORY: &str = "${privateDirectory}";
/// Maximum number of variables inside one default.
const NESTED_VARIABLES_MAX: usize = 16;

/// A setting that may contain credentials and references to secrets. `Debug` output hides the text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Template {
    parts: Vec<Part>,
    /// The name and the value of each variable that the text contains.
    variables: Vec<(String, SecretText)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(SecretText),
    Secret(String),
    PrivateDirectory,
}

impl Template {
    /// A template without references.
    pub fn literal(text: &str) -> Self {
        let mut template = Self::default();
        template.push_text(text);
        template
    }

    /// The value of a variable.
    pub(super) fn variable(name: &str, value: &str) -> Self {
        Self {
            variables: vec![(name.to_owned(), value.to_owned().into())],
            ..Self::literal(value)
        }
    }

    fn of_part(part: Part) -> Self {
        Self {
            parts: vec![part],
            variables: Vec::new(),
        }
    }

    pub(super) fn variables(&self) -> &[(String, SecretText)] {
        &self.variables
    }

    /// The text, with each reference replaced by `secret(name)`.
    pub fn render(&self, secret: impl Fn(&str) -> SecretText) -> SecretText {
        let mut text = String::new();
        for part in &self.parts {
            match part {
                Part::Text(part) => text.push_str(part.reveal()),
                Part::Secret(name) => text.push_str(secret(name).reveal()),
                Part::PrivateDirectory => text.push_str(PRIVATE_DIRECTORY),
            }
        }
        text.into()
    }

    pub(super) fn secret_names(&self) -> impl Iterator<Item = &str> {
        self.parts.iter().filter_map(|part| match part {
            Part::Text(_) | Part::PrivateDirectory => None,
            Part::Secret(name) => Some(name.as_str()),
        })
    }

    pub(super) fn uses_private_directory(&self) -> bool {
        self.parts.contains(&Part::PrivateDirectory)
    }

    pub(super) fn set_private_directory(&mut self, path: &str) {
        for part in self
            .parts
            .iter_mut()
            .filter(|part| **part == Part::PrivateDirectory)
        {
            *part = Part::Text(path.to_owned().into());
        }
    }

    fn push_text(&mut self, text: &str) {
        match self.parts.last_mut() {
            Some(Part::Text(last)) => *last = format!("{}{text}", last.reveal()).into(),
            _ => self.parts.push(Part::Text(text.to_owned().into())),
        }
    }

    fn append(&mut self, other: Self) {
        self.variables.extend(other.variables);
        for part in other.parts {
            match part {
                Part::Text(text) => self.push_text(text.reveal()),
                Part::Secret(_) | Part::PrivateDirectory => self.parts.push(part),
            }
        }
    }
}

/// The values that variables can refer to.
#[derive(Clone)]
pub(super) struct Variables<'a> {
    /// Looks up an environment variable.
    pub environment: &'a dyn Fn(&str) -> Option<String>,
    /// The names of the `[secrets.NAME]` tables.
    pub secrets: Vec<&'a str>,
    /// The value of `${workspaceFolder}`.
    pub workspace: PathBuf,
    /// The entry's own variables, which apply where the node's environment has none of that name.
    pub entry_env: &'a [(String, Template)],
    /// The id and the default of each of the file's `inputs` that has one.
    pub input_defaults: &'a [(String, SecretText)],
}

impl Variables<'_> {
    /// Expands each `${…}`, or a `$NAME` that is the whole text. Any other `$NAME` may be meant for a shell.
    pub fn expand(&self, text: &str) -> Result<Template, ServerProblem> {
        if let Some(name) = text.strip_prefix('$').filter(|name| is_bare_name(name)) {
            return self.lookup(name);
        }
        let mut template = Template::default();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("${") {
            if let Some(before) = before.strip_suffix('$') {
                template.push_text(&format!("{before}${{"));
                rest = after;
                continue;
            }
            let (variable, after) = split_at_closing_brace(after).ok_or(ServerProblem::Unclosed)?;
            template.push_text(before);
            template.append(self.resolve(variable)?);
            rest = after;
        }
        template.push_text(rest);
        Ok(template)
    }

    /// Expands a header value, in which the last word may also be a `$NAME`, as in `Bearer $TOKEN`.
    pub fn expand_header(&self, text: &str) -> Result<Template, ServerProblem> {
        match text.rsplit_once(" $") {
            Some((scheme, name)) if is_bare_name(name) => {
                self.expand(&format!("{scheme} ${{{name}}}"))
            }
            _ => self.expand(text),
        }
    }

    /// Replaces a leading `~` or `$HOME`. Returns `None` if the path has neither.
    pub fn expand_home(&self, path: &str) -> Option<String> {
        let rest = path
            .strip_prefix('~')
            .or_else(|| path.strip_prefix("$HOME"))?;
        let home = (self.environment)("HOME")?;
        (rest.is_empty() || rest.starts_with('/')).then(|| format!("{home}{rest}"))
    }

    /// Expands a value that may be a path on this machine, alone or as in `--root=~/notes`.
    pub fn expand_with_home(&self, text: &str) -> Result<Template, ServerProblem> {
        let mut template = self.expand(text)?;
        if let Some(Part::Text(start)) = template.parts.first_mut() {
            let expanded = self.expand_home(start.reveal()).or_else(|| {
                let (option, value) = start.reveal().split_once('=')?;
                let path = self.expand_home(value)?;
                option.starts_with('-').then(|| format!("{option}={path}"))
            });
            if let Some(expanded) = expanded {
                *start = expanded.into();
            }
        }
        Ok(template)
    }

    /// Expands a setting that is shown in logs, and so must not refer to a secret.
    pub fn expand_plain(&self, key: &'static str, text: &str) -> Result<String, ServerProblem> {
        let template = self.expand(text)?;
        if template.secret_names().next().is_some() {
            return Err(ServerProblem::SecretNotAllowed { key });
        }
        if template.uses_private_directory() {
            return Err(ServerProblem::PrivateDirectory);
        }
        let text = template.render(|_| String::new().into());
        Ok(text.reveal().to_owned())
    }

    /// The value of an environment variable that must be set.
    pub fn require(&self, name: &str) -> Result<String, ServerProblem> {
        (self.environment)(name).ok_or_else(|| ServerProblem::UnsetVariable {
            name: name.to_owned(),
        })
    }

    /// Whether the default of an input refers to the named secret.
    pub fn inputs_mention_secret(&self, name: &str) -> bool {
        let reference = format!("${{secret:{name}}}");
        self.input_defaults
            .iter()
            .any(|(_, default)| default.reveal().contains(&reference))
    }

    fn lookup(&self, name: &str) -> Result<Template, ServerProblem> {
        self.require(name)
            .map(|value| Template::variable(name, &value))
            .or_else(|unset| {
                let own = self.entry_env.iter().rfind(|(key, _)| key == name);
                let mut template = own.map(|(_, value)| value.clone()).ok_or(unset)?;
                if let [Part::Text(value)] = &template.parts[..] {
                    template.variables.push((name.to_owned(), value.clone()));
                }
                Ok(template)
            })
    }

    fn input_default(&self, id: &str) -> Result<Template, ServerProblem> {
        let input = self.input_defaults.iter().rfind(|(name, _)| name == id);
        let (_, default) = input.ok_or_else(|| ServerProblem::Input { id: id.to_owned() })?;
        if !default.reveal().contains("${") {
            return Ok(Template::variable(id, default.reveal()));
        }
        // A default cannot refer to an input, which rules out cycles.
        let variables = Variables {
            input_defaults: &[],
            ..self.clone()
        };
        variables.expand(default.reveal())
    }

    fn resolve(&self, variable: &str) -> Result<Template, ServerProblem> {
        if let Some(name) = variable.strip_prefix("secret:") {
            let name = name.to_owned();
            return match self.secrets.contains(&name.as_str()) {
                true => Ok(Template::of_part(Part::Secret(name))),
                false => Err(ServerProblem::UnknownSecret { name }),
            };
        }
        if let Some(id) = variable.strip_prefix("input:") {
            return self.input_default(id);
        }
        if let Some((kind @ ("config" | "command" | "workspaceFolder"), rest)) =
            variable.split_once(':')
            && !rest.starts_with('-')
        {
            return Err(ServerProblem::EditorVariable {
                kind: kind.to_owned(),
            });
        }
        let text = match variable {
            "privateDirectory" => return Ok(Template::of_part(Part::PrivateDirectory)),
            "workspaceFolder" => self.workspace.display().to_string(),
            _ if WORKSPACE_ALIASES.contains(&variable) => {
                (self.environment)(variable).unwrap_or_else(|| self.workspace.display().to_string())
            }
            "workspaceFolderBasename" => {
                let name = self.workspace.file_name().unwrap_or_default();
                name.display().to_string()
            }
            "userHome" => self.require("HOME")?,
            "pathSeparator" | "/" => "/".to_owned(),
            _ => {
                let name = variable.strip_prefix("env:").unwrap_or(variable);
                match name.split_once(":-") {
                    Some((name, default)) => {
                        let value = (self.environment)(name).filter(|value| !value.is_empty());
                        match value {
                            Some(value) => return Ok(Template::variable(name, &value)),
                            None if default.contains("${") => return self.expand(default),
                            None => default.to_owned(),
                        }
                    }
                    None => return self.lookup(name),
                }
            }
        };
        Ok(Template::literal(&text))
    }
}

/// Splits the text after a `${` at the matching `}`. A default may contain variables, as in `${A:-${B}}`.
fn split_at_closing_brace(text: &str) -> Option<(&str, &str)> {
    let mut braces = text
        .match_indices('}')
        .enumerate()
        .take(NESTED_VARIABLES_MAX + 1);
    let (_, (end, _)) =
        braces.find(|(closed, (end, _))| text[..*end].matches("${").count() == *closed)?;
    Some((&text[..end], &text[end + 1..]))
}

/// Whether `name` is an upper-case identifier.
fn is_bare_name(name: &str) -> bool {
    let is_start = |letter: char| letter.is_ascii_uppercase() || letter == '_';
    name.starts_with(is_start) && name.chars().all(|it| is_start(it) || it.is_ascii_digit())
}
