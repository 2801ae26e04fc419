//! The names that the previous release accepted, with their replacements. Using one is an error, because ignoring it
//! would change what a program does.

/// Where a name was accepted.
#[derive(Clone, Copy)]
enum Kind {
    /// In the bodies, queries and tool calls that accept the given field.
    FieldBeside(&'static str),
}

const USE_CURSOR: &str = "pass the previous page's `next_cursor` as `cursor`";

/// Each name, and what to do instead.
const REMOVED: &[(&str, Kind, &str)] = &[
    ("after", Kind::FieldBeside("cursor"), USE_CURSOR),
    ("before", Kind::FieldBeside("cursor"), USE_CURSOR),
];

/// The use of a removed name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{name}` is no longer supported; {advice}")]
pub struct RemovedName {
    name: String,
    advice: &'static str,
}

impl RemovedName {
    /// Looks up an unknown field, query parameter or tool argument of a request that takes the `accepted` ones.
    pub fn field(name: &str, accepted: &[&str]) -> Option<Self> {
        Self::find(name, |removed, kind| {
            removed == name && matches!(kind, Kind::FieldBeside(other) if accepted.contains(&other))
        })
    }

    fn find(name: &str, is_match: impl Fn(&str, Kind) -> bool) -> Option<Self> {
        let &(_, _, advice) = REMOVED
            .iter()
            .find(|&&(removed, kind, _)| is_match(removed, kind))?;
        Some(Self {
            name: name.to_owned(),
            advice,
        })
    }
}
