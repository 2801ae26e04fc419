//! The options that apply wherever a caller supplies code: runs, tasks, templates and agents.
//!
//! [`RunOptions`], the JSON fields, the query parameters, the MCP arguments and the CLI flags are generated from one
//! table. To add an option, add a row and enforce it. The compiler then asks for its part of the idempotency digest.

use serde::{Deserialize, Serialize};

use super::LimitOverrides;

/// Invokes another macro with the given tokens and the table of options in braces, followed by the table of limits.
///
/// Each row has the option's name and type, its attributes as a JSON field, as a query parameter and as a flag, and the
/// method that reads it from the arguments of an MCP tool. Tasks store and hash the options in this order.
#[macro_export]
macro_rules! run_options {
    ($make:ident! $given:tt) => {
        $crate::limits! { $make! {
            $given
            allow_net [Vec<String>] {
                json {
                    /// Limits the code to these of the node's allowed hosts, in `--allow-net` syntax; `[]` allows none.
                    /// Defaults to all that the node allows.
                }
                query {
                    /// Comma-separated hosts that the code may reach, among those the node allows. An empty value allows none.
                    #[serde(deserialize_with = "comma_separated")]
                    #[param(value_type = Option<String>)]
                }
                flag {
                    /// Allow the code to connect only to these comma-separated hosts (same syntax as the server's
                    /// --allow-net); a server that runs the code must allow them too
                    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
                }
                mcp texts
            }
            allow_tools [Vec<String>] {
                json {
                    /// Limits the code to these MCP servers and tools, such as `github` or `slack.post_*`. Defaults to
                    /// all, or to none if `allow_net` is set.
                }
                query {
                    /// Comma-separated MCP servers and tools that the code may call. An empty value allows none.
                    #[serde(deserialize_with = "comma_separated")]
                    #[param(value_type = Option<String>)]
                }
                flag {
                    /// Allow the code to call only these comma-separated MCP servers and tools, such as github or
                    /// slack.post_* [default: all; on a server, none with --allow-net]
                    #[arg(long, value_name = "TOOLS", value_delimiter = ',')]
                }
                mcp texts
            }
        } }
    };
}

/// Defines a request struct that has a field for each run option and limit, and converts from and to [`RunOptions`].
///
/// The first token is `json` or `query`. The options follow the struct's own fields, then come those of an optional
/// `then` block, and then the limits. `serde(flatten)` cannot do this, because it loses the field's name in errors and
/// does not support `deny_unknown_fields`.
#[macro_export]
macro_rules! with_run_options {
    (
        @define $describe:ident
        { $(#[$meta:meta])* pub struct $name:ident { $($before:tt)* } $(then { $($after:tt)* })? }
        { $($option:ident [$($type:tt)*] { $($attributes:tt)* })* }
        $($(#[$about:meta])* $limit:ident $bound:tt $flags:tt)*
    ) => {
        $(#[$meta])*
        pub struct $name {
            $($before)*
            $(
                $($attributes)*
                #[serde(default, skip_serializing_if = "Option::is_none")]
                pub $option: Option<$($type)*>,
            )*
            $($($after)*)?
            $(
                $(#[$about])*
                #[serde(default, skip_serializing_if = "Option::is_none")]
                #[$describe(minimum = 1)]
                pub $limit: Option<u64>,
            )*
        }

        impl From<&$name> for $crate::config::RunOptions {
            fn from(request: &$name) -> Self {
                Self {
                    limits: $crate::config::LimitOverrides { $($limit: request.$limit,)* },
                    $($option: request.$option.clone(),)*
                }
            }
        }

        impl From<$crate::config::RunOptions> for $name {
            fn from(options: $crate::config::RunOptions) -> Self {
                Self {
                    $($option: options.$option,)*
                    $($limit: options.limits.$limit,)*
                    ..Self::default()
                }
            }
        }
    };
    ({ { json $($item:tt)* } $($option:ident $type:tt { json $json:tt $($others:tt)* })* } $($limits:tt)*) => {
        with_run_options! { @define schema { $($item)* } { $($option $type $json)* } $($limits)* }
    };
    (
        { { query $($item:tt)* } $($option:ident $type:tt { json $json:tt query $query:tt $($others:tt)* })* }
        $($limits:tt)*
    ) => {
        with_run_options! { @define param { $($item)* } { $($option $type $query)* } $($limits)* }
    };
    ($format:ident $($item:tt)*) => {
        $crate::run_options! { with_run_options! { $format $($item)* } }
    };
}

macro_rules! define {
    ({ {} $($option:ident [$($type:tt)*] { json { $($about:tt)* } $($others:tt)* })* } $($limits:tt)*) => {
        /// The limits and restrictions that a caller puts on code. The serialized form is stored in tasks and agents.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        pub struct RunOptions {
            /// Overrides of the configured limits.
            #[serde(default)]
            pub limits: LimitOverrides,
            $(
                $($about)*
                #[serde(default, skip_serializing_if = "Option::is_none")]
                pub $option: Option<$($type)*>,
            )*
        }
    };
}
run_options! { define! {} }

impl RunOptions {
    /// Whether no option is set.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl From<LimitOverrides> for RunOptions {
    fn from(limits: LimitOverrides) -> Self {
        Self {
            limits,
            ..Self::default()
        }
    }
}
