//! JSON bodies for the differences between two states of a session, and their text form.

use std::collections::BTreeMap;

use runs::files::{FileDifference, PatchOmission, SessionDiff, quoted_path};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sessions::{Difference, PartlyCompared, ValuePreview};
use utoipa::ToSchema;

/// Maximum number of reasons in the warnings, and of variables that each names.
const NAMED_MAX: usize = 20;

/// The variables and files that differ between two states of a session.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({
    "from": "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08",
    "to": "1b4f0e9851971998e732078544c96b36c3d01cedf7caa332359d6f1d83567014",
    "differences": [
        {"name": "total", "before": {"text": "3", "bytes": 1}, "after": {"text": "7", "bytes": 1}},
        {"name": "add", "after": {"text": "(a, b) => a + b", "bytes": 15}}
    ],
    "files": [{"path": "out/total.txt", "change": "added", "after_bytes": 2}]
}))]
pub struct SessionDiffBody {
    /// The first heap. Absent for the state before the first run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The second heap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The variables that differ, sorted by name.
    pub differences: Vec<DifferenceBody>,
    /// The variables that are equal as far as they could be compared. `warnings` has the reasons.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub partly_compared: Vec<String>,
    /// The files that differ, sorted by path, with those in `/tmp` last.
    #[serde(default)]
    pub files: Vec<FileDifferenceBody>,
    /// The number of further files that differ but are not listed.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub files_omitted: usize,
    /// How many of those are in each directory that a tool has filled, such as `.venv`. Name one in `path` to list them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tool_directories: BTreeMap<String, usize>,
    /// Why the comparison is incomplete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A variable that was changed, added or removed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct DifferenceBody {
    /// The variable name.
    pub name: String,
    /// The value in the first heap, if it exists there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<ShownBody>,
    /// The value in the second heap, if it exists there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<ShownBody>,
    /// The place where the values first differ, if `before` and `after` end too early to show it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excerpt: Option<ExcerptBody>,
    /// Whether the values differ only in a part that is not printed, such as a frame's middle rows or a private field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hidden: bool,
}

/// A value as a console prints it, or a function's source code.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct ShownBody {
    /// Up to the first 200 bytes.
    pub text: String,
    /// The full length, in bytes.
    pub bytes: u64,
}

/// The text around the first difference between two long values.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct ExcerptBody {
    /// The byte offset of the excerpt in both values.
    pub offset: usize,
    /// The text in the first heap.
    pub before: String,
    /// The text in the second heap.
    pub after: String,
}

/// A file, symbolic link or directory that was added, changed or removed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct FileDifferenceBody {
    /// The path relative to `/workspace`, or the absolute path in `/tmp`. That of a directory ends with `/`.
    pub path: String,
    /// What happened to the file.
    pub change: FileChange,
    /// The size in the first heap, if the file exists there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_bytes: Option<u64>,
    /// The size in the second heap, if the file exists there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_bytes: Option<u64>,
    /// The permissions in the first heap, in octal, if they have changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_mode: Option<String>,
    /// The permissions in the second heap, if they have changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_mode: Option<String>,
    /// The patch for `git apply`, if `patch` was requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub patch: Option<String>,
    /// Why the requested patch is absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub patch_omitted: Option<PatchOmission>,
}

/// What happened to a file between two states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum FileChange {
    /// The file exists only in the second state.
    Added,
    /// The file's contents or permissions differ.
    Changed,
    /// The file exists only in the first state.
    Removed,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl SessionDiffBody {
    /// Lists the differences: a `-` line for each old value, a `+` line for each new value, and a line for each file.
    pub fn lines(&self) -> Vec<String> {
        let mut lines: Vec<_> = self
            .differences
            .iter()
            .flat_map(DifferenceBody::lines)
            .collect();
        lines.extend(self.files.iter().map(FileDifferenceBody::line));
        lines.extend(self.tool_directories.iter().map(|(path, count)| {
            let path = quoted_path(path);
            format!("[changed files in {path}/: {count}; name it as the path to list them]")
        }));
        let count = self.files_beyond_limit();
        if count > 0 {
            lines.push(format!("[further changed files: {count}]"));
        }
        lines.extend(self.warnings.iter().map(|it| format!("Warning: {it}")));
        lines
    }

    /// The number of unlisted files outside the named directories of tools.
    pub fn files_beyond_limit(&self) -> usize {
        let named: usize = self.tool_directories.values().sum();
        self.files_omitted.saturating_sub(named)
    }

    /// Concatenates the patches of all files.
    pub fn patch(&self) -> String {
        self.files
            .iter()
            .filter_map(|it| it.patch.as_deref())
            .collect()
    }
}

impl DifferenceBody {
    fn lines(&self) -> impl Iterator<Item = String> {
        let excerpt = self.excerpt.as_ref();
        let sides = [
            ('-', &self.before, excerpt.map(|it| (it.offset, &it.before))),
            ('+', &self.after, excerpt.map(|it| (it.offset, &it.after))),
        ];
        sides.into_iter().filter_map(|(sign, shown, excerpt)| {
            let shown = shown.as_ref()?;
            let (start, text) = excerpt.unwrap_or((0, &shown.text));
            let end = start + text.len();
            let range = match start > 0 || (end as u64) < shown.bytes {
                true => format!(" [bytes {start}-{end} of {}]", shown.bytes),
                false => String::new(),
            };
            match (self.hidden, sign) {
                (false, _) => Some(format!("{sign} {} = {text}{range}", self.name)),
                (true, '+') => Some(format!(
                    "~ {} changed in a part that is not printed: {text}{range}",
                    self.name
                )),
                (true, _) => None,
            }
        })
    }
}

impl FileDifferenceBody {
    fn line(&self) -> String {
        let path = quoted_path(&self.path);
        let [before, after] = [self.before_bytes, self.after_bytes].map(Option::unwrap_or_default);
        let note = match self.patch_omitted {
            None => "",
            Some(PatchOmission::NotText) => "; no diff: not a text file",
            Some(PatchOmission::TooLarge) => "; no diff: the file is too large",
            Some(PatchOmission::Limit) => "; no diff: it does not fit in the response",
            Some(PatchOmission::Unsupported) => "; no diff: git cannot apply this change",
        };
        let note = match self.before_mode.as_ref().zip(self.after_mode.as_ref()) {
            Some((before, after)) => format!(", mode {before} to {after}{note}"),
            None => note.to_owned(),
        };
        match self.change {
            FileChange::Added => format!("added {path} ({after} bytes{note})"),
            FileChange::Changed => format!("changed {path} ({before} to {after} bytes{note})"),
            FileChange::Removed => format!("removed {path} ({before} bytes{note})"),
        }
    }
}

impl From<SessionDiff> for SessionDiffBody {
    fn from(diff: SessionDiff) -> Self {
        let variables = diff.variables;
        let mut warnings = variables.warnings;
        warnings.extend(partial_comparison_warnings(&variables.partly_compared));
        warnings.extend(
            diff.refusal
                .map(|it| format!("files were not compared: {it}")),
        );
        warnings.extend(
            diff.unmatched_path
                .map(|path| format!("the path {path:?} matches no file in either state")),
        );
        if diff.files_unread > 0 {
            warnings.push(format!(
                "{} rewritten files count as changed, because they were too large to compare",
                diff.files_unread
            ));
        }
        Self {
            from: diff.from.map(|heap| heap.to_string()),
            to: diff.to.map(|heap| heap.to_string()),
            differences: variables.differences.into_iter().map(Into::into).collect(),
            partly_compared: variables
                .partly_compared
                .into_iter()
                .map(|it| it.name)
                .collect(),
            files: diff.files.into_iter().map(Into::into).collect(),
            files_omitted: diff.files_omitted,
            tool_directories: diff.tool_directories,
            warnings,
        }
    }
}

/// Returns a warning for each reason.
fn partial_comparison_warnings(variables: &[PartlyCompared]) -> Vec<String> {
    let mut names_by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for variable in variables {
        let reason = match names_by_reason.len() {
            ..NAMED_MAX => variable.reason.as_str(),
            _ => "for other reasons",
        };
        names_by_reason
            .entry(reason)
            .or_default()
            .push(&variable.name);
    }
    let warnings = names_by_reason.into_iter().map(|(reason, names)| {
        let named = names[..names.len().min(NAMED_MAX)].join(", ");
        let more = match names.len().saturating_sub(NAMED_MAX) {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        format!("compared only in part, and may differ: {named}{more} ({reason})")
    });
    warnings.collect()
}

impl From<Difference> for DifferenceBody {
    fn from(difference: Difference) -> Self {
        let shown = |ValuePreview { text, bytes }| ShownBody { text, bytes };
        Self {
            name: difference.name,
            hidden: difference.is_hidden,
            before: difference.before.map(shown),
            after: difference.after.map(shown),
            excerpt: difference.excerpt.map(|it| ExcerptBody {
                offset: it.offset,
                before: it.before,
                after: it.after,
            }),
        }
    }
}

impl From<FileDifference> for FileDifferenceBody {
    fn from(file: FileDifference) -> Self {
        Self {
            change: match (file.before_bytes, file.after_bytes) {
                (None, _) => FileChange::Added,
                (_, None) => FileChange::Removed,
                _ => FileChange::Changed,
            },
            path: file.path,
            before_bytes: file.before_bytes,
            after_bytes: file.after_bytes,
            before_mode: file.modes.map(|(before, _)| format!("{before:o}")),
            after_mode: file.modes.map(|(_, after)| format!("{after:o}")),
            patch_omitted: file
                .patch
                .as_ref()
                .and_then(|it| it.as_ref().err().copied()),
            patch: file.patch.and_then(Result::ok),
        }
    }
}
