//! Warns of clean-up code that could not run. A killed worker reports nothing and the node parses no code, so this
//! module searches the text, and the warnings are conditional.

use crate::run::types::Status;

/// The warning for code that was stopped from outside.
pub const SKIPPED_CLEANUP_WARNING: &str = "the code was stopped, so any pending `finally` block or `using` disposal was \
    skipped; check for external resources that it has not released";

/// The clean-up constructs that code appears to contain.
#[derive(Clone, Copy, Default)]
pub struct CleanupSyntax {
    has_finally: bool,
    pub(in crate::run) has_using: bool,
}

impl CleanupSyntax {
    /// Searches `code`, including its comments and strings.
    pub fn of(code: &str) -> Self {
        Self {
            has_finally: after_keyword(code, "finally")
                .any(|rest| rest.starts_with(['{', '(', '/'])),
            has_using: after_keyword(code, "using").any(starts_with_declarator),
        }
    }

    /// Whether a run that started and ended with `status` may have skipped clean-up code.
    pub fn is_skipped_by(self, status: Status) -> bool {
        (self.has_finally || self.has_using)
            && matches!(
                status,
                Status::TimedOut | Status::Cancelled | Status::OutOfMemory | Status::Crashed
            )
    }
}

fn is_name_char(character: char) -> bool {
    character.is_alphanumeric() || matches!(character, '_' | '$')
}

/// The text after each occurrence of a whole word.
fn after_keyword<'c>(code: &'c str, keyword: &'static str) -> impl Iterator<Item = &'c str> {
    code.match_indices(keyword).filter_map(move |(start, _)| {
        let rest = &code[start + keyword.len()..];
        let is_word = !code[..start].ends_with(is_name_char) && !rest.starts_with(is_name_char);
        is_word.then(|| rest.trim_start())
    })
}

fn starts_with_declarator(text: &str) -> bool {
    let after_name = text.trim_start_matches(is_name_char).trim_start();
    let has_name = after_name.len() < text.len();
    after_name.starts_with("/*")
        || (has_name && (after_name.starts_with(['=', ':']) || after_name.starts_with("of ")))
}
