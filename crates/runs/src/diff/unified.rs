//! Writes unified diffs.

use std::time::{Duration, Instant};

use similar::TextDiff;

/// After this long, a request stops searching for minimal diffs. The remaining diffs are correct but may be longer.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(5);

/// Writes the unified diffs of one request, which share a time limit. Methods block.
#[derive(Clone, Copy)]
pub(crate) struct UnifiedDiffer {
    deadline: Instant,
}

impl UnifiedDiffer {
    pub fn start() -> Self {
        Self {
            deadline: Instant::now() + SEARCH_TIME_MAX,
        }
    }

    /// The diff of one file, whose names are already quoted. A side is `None` if the file does not exist there.
    pub(super) fn named(
        self,
        old_name: &str,
        old: Option<&str>,
        new_name: &str,
        new: Option<&str>,
    ) -> String {
        // `diff_lines` would also end a line at a lone carriage return, which `patch` and git do not.
        let [old_lines, new_lines] = [old, new].map(|text| {
            let lines = text.unwrap_or_default().split_inclusive('\n');
            lines.collect::<Vec<_>>()
        });
        let diff = TextDiff::configure()
            .deadline(self.deadline)
            .newline_terminated(true)
            .diff_slices(&old_lines, &new_lines);
        diff.unified_diff()
            .header(
                old.map_or("/dev/null", |_| old_name),
                new.map_or("/dev/null", |_| new_name),
            )
            .to_string()
    }
}

/// Quotes a path that could otherwise be mistaken for several words or lines, or that could control a terminal.
pub fn quoted_path(path: &str) -> String {
    match path.contains(|it: char| it.is_control() || matches!(it, ' ' | '"' | '\\')) {
        true => format!("{path:?}"),
        false => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn diff(path: &str, old: Option<&str>, new: Option<&str>) -> String {
        let [old_name, new_name] = ["a", "b"].map(|side| quoted_path(&format!("{side}/{path}")));
        UnifiedDiffer::start().named(&old_name, old, &new_name, new)
    }

    #[test]
    fn writes_the_format_that_patch_reads() {
        assert_eq!(
            diff("x", Some("a\rb\nc\n"), Some("a\rb\nd")),
            "--- a/x\n+++ b/x\n@@ -1,2 +1,2 @@\n a\rb\n-c\n+d\n\\ No newline at end of file\n"
        );
        assert_eq!(
            diff("x\ny", None, Some("a\n")),
            "--- /dev/null\n+++ \"b/x\\ny\"\n@@ -0,0 +1 @@\n+a\n"
        );
        assert_eq!(
            diff("x", Some("a\n"), None),
            "--- a/x\n+++ /dev/null\n@@ -1 +0,0 @@\n-a\n"
        );
    }
}
