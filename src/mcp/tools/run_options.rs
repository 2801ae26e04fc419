//! Reads [`RunOptions`] from the arguments of a tool.

use common::config::{LimitOverrides, PerLimit, RunOptions};

use super::arguments::{ArgumentError, Arguments};

macro_rules! define {
    (
        { {} $($option:ident $type:tt { json $json:tt query $query:tt flag $flag:tt mcp $take:ident })* }
        $($limits:tt)*
    ) => {
        /// Takes the options that are not limits.
        pub(super) fn with_limits(
            arguments: &mut Arguments,
            limits: LimitOverrides,
        ) -> Result<RunOptions, ArgumentError> {
            Ok(RunOptions { limits, $($option: arguments.$take(stringify!($option))?,)* })
        }
    };
}
common::run_options! { define! {} }

/// Takes all options.
pub(super) fn all(arguments: &mut Arguments) -> Result<RunOptions, ArgumentError> {
    let limits = limits(arguments)?;
    with_limits(arguments, limits)
}

/// Takes the limits.
pub(super) fn limits(arguments: &mut Arguments) -> Result<LimitOverrides, ArgumentError> {
    let limits = PerLimit::BUILTIN.try_map(|name, _| arguments.number(name))?;
    apply_limit_aliases(limits.into(), arguments)
}

/// Accepts the limit names used by similar servers as aliases. They are not listed in the schema.
fn apply_limit_aliases(
    mut limits: LimitOverrides,
    arguments: &mut Arguments,
) -> Result<LimitOverrides, ArgumentError> {
    let heap_mb = arguments.number("heap_memory_max_mb")?;
    limits.heap_mb = one_of(("heap_mb", limits.heap_mb), ("heap_memory_max_mb", heap_mb))?;
    let secs = arguments.number("execution_timeout_secs")?;
    let timeout_ms = secs.map(|secs| secs.saturating_mul(1000));
    limits.timeout_ms = one_of(
        ("timeout_ms", limits.timeout_ms),
        ("execution_timeout_secs", timeout_ms),
    )?;
    Ok(limits)
}

fn one_of(
    (first, ours): (&'static str, Option<u64>),
    (second, other): (&'static str, Option<u64>),
) -> Result<Option<u64>, ArgumentError> {
    match (ours, other) {
        (Some(_), Some(_)) => Err(ArgumentError::Both { first, second }),
        (ours, other) => Ok(ours.or(other)),
    }
}
