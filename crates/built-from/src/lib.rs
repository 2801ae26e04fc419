//! Identifies the source commit that a binary was built from.

/// The commit's short hash and date, such as `abc1234 2026-12-21`, if the build could determine them.
pub const COMMIT: Option<&str> = option_env!("COMMIT");
