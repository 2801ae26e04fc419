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
    Ok(limits.into())
}
