//! The run limits that a request may override.
//!
//! All per-limit code is generated from one table. To add a limit, add a row, add its flags to [`Settings`], and
//! enforce it.

pub mod capacity;
pub(super) mod hazards;
pub(super) mod machine;
pub(super) mod programs;
pub(super) mod run;
pub(super) mod sessions;
pub(super) mod state;
pub(super) mod tasks;
pub(super) mod workspace;

use std::convert::Infallible;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::range::Range;
use super::{Error, Settings};

/// The default value of a run limit, and the maximum that a request may set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Bound {
    /// The value used if the request does not set one.
    pub default: u64,
    /// The highest value that a request may set. A higher one is rejected.
    pub max: u64,
}

/// Invokes another macro with the given tokens followed by the table of limits.
///
/// Each row has the request field's name, then the built-in default and maximum, then the
/// operator's settings: the flag, its two `Settings` fields, the number of request units per flag unit, the minimum,
/// the maximum and the unit.
#[doc(hidden)]
#[macro_export]
macro_rules! limits {
    ($make:ident! $given:tt) => {
        $make! {
            $given
            /// Wall-clock time limit of the run, in milliseconds.
            timeout_ms (30_000, 300_000) {
                "timeout-secs" timeout_secs timeout_secs_max 1000, 1, 86_400, "seconds"
            }
            /// JavaScript heap limit, in MiB.
            heap_mb (256, 512) {
                "heap-mb" heap_mb heap_mb_max 1, 8, 4096, "MiB"
            }
            /// Limit on the total size of all ArrayBuffers, in MiB.
            array_buffer_mb (256, 512) {
                "array-buffer-mb" array_buffer_mb array_buffer_mb_max 1, 1, 4096, "MiB"
            }
            /// Limit on the private memory of the process, in MiB.
            memory_mb (256, 1024) {
                "memory-mb" memory_mb memory_mb_max 1, 16, 16_384, "MiB"
            }
            /// JavaScript call stack limit, in KiB.
            stack_kb (984, 8192) {
                "stack-kb" stack_kb stack_kb_max 1, 64, 65_536, "KiB"
            }
            /// Result size limit, in bytes. It applies to the JSON and text forms separately.
            result_bytes (1 << 20, 16 << 20) {
                "result-bytes" result_bytes result_bytes_max 1, 1 << 10, super::load::FRAME_PART_MAX, "bytes"
            }
            /// Limit on the retained console output, in bytes.
            output_bytes (1 << 20, 16 << 20) {
                "output-bytes" output_bytes output_bytes_max 1, 1 << 10, 1 << 30, "bytes"
            }
        }
    };
}

macro_rules! define {
    (
        {}
        $($(#[$about:meta])* $limit:ident ($default:expr, $max:expr) {
            $flag:literal $setting:ident $setting_max:ident $factor:expr, $least:expr, $most:expr, $unit:literal
        })*
    ) => {
        /// One value for each run limit.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
        pub struct PerLimit<T> {
            $($(#[$about])* pub $limit: T,)*
        }

        /// Limits set by a request, which override the configured defaults. Each is checked against its maximum.
        #[derive(
            Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema, ToSchema,
        )]
        pub struct LimitOverrides {
            $(
                $(#[$about])*
                #[serde(skip_serializing_if = "Option::is_none")]
                pub $limit: Option<u64>,
            )*
        }

        impl<T> PerLimit<T> {
            /// Iterates over the limit names and values, in a stable order.
            pub fn each(self) -> impl Iterator<Item = (&'static str, T)> {
                [$((stringify!($limit), self.$limit),)*].into_iter()
            }

            /// Pairs each value with the corresponding value of `other`.
            pub fn zip<U>(self, other: PerLimit<U>) -> PerLimit<(T, U)> {
                PerLimit { $($limit: (self.$limit, other.$limit),)* }
            }

            /// Maps each value, stopping at the first error.
            pub fn try_map<U, E>(
                self,
                mut make: impl FnMut(&'static str, T) -> Result<U, E>,
            ) -> Result<PerLimit<U>, E> {
                Ok(PerLimit { $($limit: make(stringify!($limit), self.$limit)?,)* })
            }
        }

        impl From<PerLimit<Option<u64>>> for LimitOverrides {
            fn from(request: PerLimit<Option<u64>>) -> Self {
                Self { $($limit: request.$limit,)* }
            }
        }

        impl From<LimitOverrides> for PerLimit<Option<u64>> {
            fn from(request: LimitOverrides) -> Self {
                Self { $($limit: request.$limit,)* }
            }
        }

        impl PerLimit<Bound> {
            /// The built-in defaults and maximums.
            pub const BUILTIN: Self = Self {
                $($limit: Bound { default: $default, max: $max },)*
            };
        }

        impl PerLimit<LimitFlags> {
            fn new(settings: &Settings) -> Self {
                Self {
                    $($limit: LimitFlags {
                        default: Range($flag, $least, $most, $unit),
                        max: Range(concat!($flag, "-max"), $least, $most, $unit),
                        factor: $factor,
                        given: (settings.$setting, settings.$setting_max),
                    },)*
                }
            }
        }

        impl Settings {
            /// Settings that use the given limits as defaults, with the maximums raised where necessary.
            pub fn allowing(request: LimitOverrides) -> Self {
                let (mut settings, builtin) = (Self::default(), PerLimit::BUILTIN);
                $(if let Some(request) = request.$limit {
                    settings.$setting = Some(request.div_ceil($factor));
                    settings.$setting_max = Some(request.max(builtin.$limit.max).div_ceil($factor));
                })*
                settings
            }
        }
    };
}
limits! { define! {} }

/// The two flags that configure one limit, with their values.
#[derive(Clone, Copy)]
struct LimitFlags {
    default: Range,
    max: Range,
    /// Request units per flag unit, such as 1,000 milliseconds per second.
    factor: u64,
    given: (Option<u64>, Option<u64>),
}

impl LimitFlags {
    /// Validates the default and the maximum, using the built-in value for each one that is not set.
    fn bound(self, builtin: Bound) -> Result<Bound, Error> {
        let Range(flag, _, _, unit) = self.default;
        let (default, max) = self.given;
        let default = default.unwrap_or(builtin.default / self.factor);
        let max = max.unwrap_or(builtin.max / self.factor);
        let (value, bound) = (self.default.check(default)?, self.max.check(max)?);
        if value > bound {
            return Err(Error::Over {
                flag,
                value,
                other: self.max.0,
                bound,
                unit,
                advice: "lower the first or raise the second",
            });
        }
        Ok(Bound {
            default: value * self.factor,
            max: bound * self.factor,
        })
    }
}

impl<T> PerLimit<T> {
    /// Maps each value.
    pub fn map<U>(self, mut make: impl FnMut(T) -> U) -> PerLimit<U> {
        let made = self.try_map(|_, limit| Ok::<_, Infallible>(make(limit)));
        made.unwrap_or_else(|never| match never {})
    }
}

impl PerLimit<Bound> {
    /// Builds and validates the limits from the operator's settings.
    pub(super) fn of(settings: &Settings) -> Result<Self, Error> {
        let (flags, mut builtin) = (PerLimit::<LimitFlags>::new(settings), Self::BUILTIN);
        let memory_mb = flags.memory_mb.bound(builtin.memory_mb)?.default;
        // Cap the built-in heap and ArrayBuffer defaults at the memory limit and at their configured maximums.
        for (flags, builtin) in [
            (flags.heap_mb, &mut builtin.heap_mb),
            (flags.array_buffer_mb, &mut builtin.array_buffer_mb),
        ] {
            let max = flags.given.1.unwrap_or(builtin.max);
            builtin.default = builtin.default.min(memory_mb).min(max);
        }
        let limits = flags.zip(builtin);
        let limits = limits.try_map(|_, (flags, builtin)| flags.bound(builtin))?;
        // With a heap limit above the memory limit, a run that fills its heap would report the wrong limit.
        if limits.heap_mb.default > memory_mb {
            return Err(Error::Over {
                flag: "heap-mb",
                value: limits.heap_mb.default,
                other: "memory-mb",
                bound: memory_mb,
                unit: "MiB",
                advice: "a run's heap must fit in its memory, so raise the second",
            });
        }
        Ok(limits)
    }
}
