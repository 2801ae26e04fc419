//! Words hints and other advice for those who do not call the HTTP API.

use std::borrow::Cow;

use super::by_words::without_missing_arguments;
use super::{Hint, HintName};
use crate::config::PerLimit;

/// The reader of a hint that was written for HTTP callers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// A model that calls MCP tools.
    Model,
    /// An agent's model, whose tools take only `timeout_ms` and `keep_processes` besides the code.
    Agent,
    /// A model whose tools take nothing but code, as in Open WebUI and the libraries' code tools.
    CodeOnly,
    /// A person who uses the CLI.
    Person,
}

const CLAUSE_SEPARATOR: &str = "; ";

/// Follows advice that names a command of the CLI, which is not installed in the sandbox.
const CLI_NOTE: &str = " (only the user or an operator can run `mcp-v8`)";

/// Request fields, other than the limits, that have a CLI flag of the same name.
const FLAGS: &[&str] = &[
    "idempotency_key",
    "if_version",
    "session",
    "heap",
    "commit",
    "input",
    "cron",
    "time_zone",
    "run_at",
    "delay_ms",
    "retries",
];

fn flags() -> impl Iterator<Item = &'static str> {
    let limits = PerLimit::BUILTIN.each().map(|(name, _)| name);
    limits.chain(FLAGS.iter().copied())
}

impl Reader {
    /// Words a hint for this reader.
    pub fn hint(self, hint: &Hint) -> String {
        self.hint_with_tools(hint, &|_| true)
    }

    /// Like [`Self::hint`], without the clauses that need an MCP tool that is not offered. That may leave nothing.
    pub fn hint_with_tools(self, hint: &Hint, is_offered: &dyn Fn(&str) -> bool) -> String {
        let mut words = String::new();
        let mut end = 0;
        for span in &hint.spans {
            words += &without_missing_arguments(self, &hint[end..span.start]);
            let wording = self.wording(span.name, is_offered);
            words += wording.as_deref().unwrap_or(&hint[span.start..span.end]);
            end = span.end;
        }
        words += &without_missing_arguments(self, &hint[end..]);
        self.with_own_notation(words.trim_start_matches(CLAUSE_SEPARATOR).to_owned())
    }

    /// Adapts a warning or a message, which has no name.
    pub fn text(self, text: &str) -> String {
        self.with_own_notation(without_missing_arguments(self, text))
    }

    fn wording(
        self,
        name: HintName,
        is_offered: &dyn Fn(&str) -> bool,
    ) -> Option<Cow<'static, str>> {
        let wordings = name.wordings();
        let own = match self {
            Self::Person => return wordings.person.map(Cow::from),
            Self::Model => None,
            Self::Agent => wordings.without_tools,
            Self::CodeOnly => wordings.code_only.or(wordings.without_tools),
        };
        if own.is_some() || wordings.model.is_empty() {
            return own.map(Cow::from);
        }
        let clauses = wordings.model.iter();
        let usable = clauses.filter(|(_, tool)| tool.is_none_or(is_offered));
        let usable: Vec<_> = usable.map(|(clause, _)| *clause).collect();
        Some(usable.join(CLAUSE_SEPARATOR).into())
    }

    /// Renders what is in backticks, whatever the sentence. For a person, request fields become flags. A model learns
    /// that it cannot run the CLI.
    fn with_own_notation(self, mut words: String) -> String {
        if self == Self::Person {
            for field in flags() {
                words = words.replace(&format!("`{field}`"), &flag(field));
            }
        } else if words.contains("`mcp-v8 ") && !words.contains(CLI_NOTE) {
            words.push_str(CLI_NOTE);
        }
        words
    }

    /// Rewrites an error detail for this reader. `field` is the request field that the error refers to.
    pub fn detail(self, detail: &str, field: Option<&str>) -> String {
        let words = self.text(detail);
        match field {
            // A field name without an underscore could also be an ordinary word in the sentence.
            Some(field)
                if self == Self::Person && field.contains('_') && flags().any(|it| it == field) =>
            {
                let named = |word: &str| match word == field {
                    true => flag(field),
                    false => word.to_owned(),
                };
                words.split(' ').map(named).collect::<Vec<_>>().join(" ")
            }
            _ => words,
        }
    }
}

fn flag(field: &str) -> String {
    format!("--{}", field.replace('_', "-"))
}
