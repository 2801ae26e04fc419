//! The names that the previous release accepted, with their replacements. Using one is an error, because ignoring it
//! would change what a program does.

/// Where a name was accepted.
#[derive(Clone, Copy)]
enum Kind {
    /// As a flag, its variable and its key in the configuration file.
    Setting { key_advice: &'static str },
    /// As the variable of a flag that still exists.
    Variable,
    /// In the bodies, queries and tool calls that accept the given field.
    FieldBeside(&'static str),
}

const USE_CURSOR: &str = "pass the previous page's `next_cursor` as `cursor`";

/// Each name, and what to do instead.
const REMOVED: &[(&str, Kind, &str)] = &[
    (
        "heap-store",
        Kind::Setting {
            key_advice: "replace the value `none` with `stateless = true`, and remove any other value",
        },
        "replace the value `none` with --stateless or MCP_V8_STATELESS=true, and remove any other value",
    ),
    (
        "heap-dir",
        Kind::Setting {
            key_advice: "set `directory-path` to the same directory instead",
        },
        "set --directory-path or MCP_V8_DIRECTORY_PATH to the same directory instead",
    ),
    (
        "heap-memory-max",
        Kind::Setting {
            key_advice: "use `heap-mb`",
        },
        "use --heap-mb or MCP_V8_HEAP_MB",
    ),
    (
        "execution-timeout",
        Kind::Setting {
            key_advice: "use `timeout-secs`",
        },
        "use --timeout-secs or MCP_V8_TIMEOUT_SECS",
    ),
    (
        "max-concurrent-executions",
        Kind::Setting {
            key_advice: "use `runs-max`",
        },
        "use --runs-max or MCP_V8_RUNS_MAX",
    ),
    (
        "print-openapi",
        Kind::Variable,
        "unset it, and pass the flag --print-openapi",
    ),
    (
        "heap_memory_max_mb",
        Kind::FieldBeside("heap_mb"),
        "use `heap_mb`",
    ),
    (
        "execution_timeout_secs",
        Kind::FieldBeside("timeout_ms"),
        "use `timeout_ms`, which is in milliseconds",
    ),
    (
        "tags",
        Kind::FieldBeside("code"),
        "omit it, and tag the run's heap with PUT /api/tags/NAME, or create the session with `labels`",
    ),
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
    /// Looks up a flag, given without its leading dashes.
    pub fn flag(flag: &str) -> Option<Self> {
        Self::find(&format!("--{flag}"), |removed, kind| {
            removed == flag && matches!(kind, Kind::Setting { .. })
        })
    }

    /// Looks up a key of the configuration file.
    pub fn key(key: &str) -> Option<Self> {
        REMOVED.iter().find_map(|&(removed, kind, _)| match kind {
            Kind::Setting { key_advice } if removed == key => Some(Self {
                name: key.to_owned(),
                advice: key_advice,
            }),
            _ => None,
        })
    }

    /// Looks up an environment variable.
    pub fn variable(name: &str) -> Option<Self> {
        let suffix = name.strip_prefix("MCP_V8_")?;
        Self::find(name, |removed, kind| {
            removed.to_uppercase().replace('-', "_") == suffix
                && matches!(kind, Kind::Setting { .. } | Kind::Variable)
        })
    }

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
