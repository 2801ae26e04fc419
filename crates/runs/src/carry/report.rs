//! What the scripts tell the node. The session's code can influence all of it, so it is bounded before it is stored.

use std::collections::{BTreeMap, BTreeSet};

use cluster::state::MOVE_NOTICE_BYTES_MAX;
use serde::{Deserialize, Serialize};
use storage::BlobId;

/// Maximum length of a name, a reason or a sentence in the notice.
const PART_BYTES_MAX: usize = 300;
/// The notice gives reasons for this many variables, and only the names of the others.
const REASONS_MAX: usize = 20;
const REMARKS_MAX: usize = 12;
/// A remark that has reached this length only counts its other names.
const REMARK_BYTES_MAX: usize = 700;

/// The result of extracting JavaScript's values.
#[derive(Deserialize)]
pub(super) struct JavaScriptValues {
    /// The packs of the installed npm packages.
    pub packs: Vec<BlobId>,
}

/// The result of extracting Python's values.
#[derive(Deserialize)]
pub(super) struct PythonValues {
    /// The names of all variables.
    pub names: Vec<String>,
    pub uses_scipy: bool,
}

/// What the new engine cannot load, with the reasons.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct PythonExclusions {
    variables: BTreeMap<String, String>,
    modules: BTreeMap<String, String>,
}

impl PythonExclusions {
    pub fn include(&mut self, other: Self) {
        self.variables.extend(other.variables);
        self.modules.extend(other.modules);
    }
}

/// The result of rebuilding values.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Report {
    /// The name of each variable that was not carried, and the reason.
    pub absent: Vec<(String, String)>,
    /// Sentences about anything else that may differ, and the names that each applies to.
    remarks: Vec<(String, BTreeSet<String>)>,
    /// The code that declares JavaScript's variables.
    pub declarations: String,
    /// Whether code in the session's files has run, which may have changed other files.
    pub has_imported_files: bool,
    /// Set if Python's values must be extracted again.
    pub failures: Option<PythonExclusions>,
}

impl Report {
    pub fn include(&mut self, other: Self) {
        self.absent.extend(other.absent);
        self.remarks.extend(other.remarks);
        self.has_imported_files |= other.has_imported_files;
    }

    /// The warning for the session's next run.
    pub fn notice(&self) -> String {
        let remarks: String = self
            .remarks
            .iter()
            .filter(|(_, names)| !names.is_empty())
            .take(REMARKS_MAX)
            .map(|(sentence, names)| remark(sentence, names))
            .collect();
        let mut notice = "this session has moved to a new engine, with copies of its files and variables. Modules \
                          were imported again, which resets their internal state, such as the console's counters. Servers and connections are closed."
            .to_owned();
        let bytes_max = MOVE_NOTICE_BYTES_MAX - remarks.len() - 3 * PART_BYTES_MAX;
        for (index, (name, reason)) in self.absent.iter().enumerate() {
            if notice.len() > bytes_max {
                notice += &format!(" and {} more", self.absent.len() - index);
                break;
            }
            notice += if index == 0 {
                " These variables could not be copied, and are absent until you define them again: "
            } else {
                ", "
            };
            notice += &format!("`{}`", printable(name));
            if index < REASONS_MAX {
                notice += &format!(" ({})", printable(reason));
            }
        }
        if !self.absent.is_empty() {
            notice.push('.');
        }
        notice + &remarks
    }
}

fn remark(sentence: &str, names: &BTreeSet<String>) -> String {
    let mut remark = format!(" {}:", printable(sentence));
    for (index, name) in names.iter().enumerate() {
        if remark.len() > REMARK_BYTES_MAX {
            remark += &format!(" and {} more", names.len() - index);
            break;
        }
        let separator = if index == 0 { "" } else { "," };
        remark += &format!("{separator} `{}`", printable(name));
    }
    remark + "."
}

/// Adds the notice of an earlier move that no reply has delivered, as far as it fits the session's record.
pub fn with_earlier_notice(notice: &str, earlier: &str) -> String {
    if notice.is_empty() || earlier.is_empty() {
        return format!("{notice}{earlier}");
    }
    let mut both = format!("{notice} Before that, {earlier}");
    if both.len() > MOVE_NOTICE_BYTES_MAX {
        both.truncate(both.floor_char_boundary(MOVE_NOTICE_BYTES_MAX - '…'.len_utf8()));
        both.push('…');
    }
    both
}

fn printable(text: &str) -> String {
    text[..text.floor_char_boundary(PART_BYTES_MAX)].replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notice_fits_the_session_record() {
        for length in [1, 40, 5000] {
            let text = "é\n".repeat(length);
            let names = (0..100).map(|index| format!("{index}{text}")).collect();
            let report = Report {
                absent: vec![(text.clone(), text.clone()); 20_000],
                remarks: vec![(text, names); 100],
                ..Report::default()
            };
            let notice = report.notice();
            assert!(notice.len() <= MOVE_NOTICE_BYTES_MAX, "{}", notice.len());
            assert!(notice.contains(" more.") && !notice.contains('\n'));
            let both = with_earlier_notice(&notice, &notice);
            assert!(both.len() <= MOVE_NOTICE_BYTES_MAX && both.starts_with(&notice[..100]));
        }
    }
}
