//! Resolves a request's limits against the configured defaults and maximums.

use std::time::Duration;

use common::config::{Bound, RunConfig};
use supervisor::RunLimits;

use super::error::Error;
use super::types::{Language, LimitOverrides};

/// With a smaller stack, the worker can neither run code nor report the failure. Smaller values are raised to this.
const STACK_KB_MIN: u64 = 64;

/// The effective limits of one execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Limits {
    pub run: RunLimits,
    pub output_bytes_max: u64,
    /// Set for a `bash` run: the largest timeout that it could have asked for.
    pub script_timeout_ms_max: Option<u64>,
    /// The language that the limits are for.
    pub language: Language,
}

impl Limits {
    /// The largest limits that a request may ask for.
    pub fn largest(config: &RunConfig) -> Self {
        let most = config.limits.map(|bound| Some(bound.max)).into();
        Self::resolve(config, &most).expect("the maximums are valid limits")
    }

    /// Applies a request's overrides to the configured defaults.
    pub fn resolve(config: &RunConfig, requested: &LimitOverrides) -> Result<Self, Error> {
        const MIB: u64 = 1 << 20;
        const KIB: u64 = 1 << 10;
        let limits = config.limits.zip((*requested).into());
        let limits =
            limits.try_map(|name, (bound, requested)| resolve_limit(name, requested, bound))?;
        Ok(Self {
            run: RunLimits {
                timeout: Duration::from_millis(limits.timeout_ms),
                heap_bytes_max: limits.heap_mb.saturating_mul(MIB),
                array_buffer_bytes_max: limits.array_buffer_mb.saturating_mul(MIB),
                memory_bytes_max: limits.memory_mb.saturating_mul(MIB),
                stack_bytes_max: limits.stack_kb.max(STACK_KB_MIN).saturating_mul(KIB),
                template_bytes: 0,
                result_bytes_max: limits.result_bytes,
            },
            output_bytes_max: limits.output_bytes,
            script_timeout_ms_max: None,
            language: Language::JavaScript,
        })
    }
}

/// The limits of a JavaScript run whose request has no overrides.
pub fn default_limits(config: &RunConfig) -> RunLimits {
    default_limits_of(Language::JavaScript, config)
}

pub(super) fn default_limits_of(language: Language, config: &RunConfig) -> RunLimits {
    let limits = match language {
        Language::Python => Limits::resolve_python(config, &LimitOverrides::default()),
        _ => Limits::resolve(config, &LimitOverrides::default()),
    };
    limits.expect("the defaults are valid limits").run
}

fn resolve_limit(limit: &'static str, requested: Option<u64>, bound: Bound) -> Result<u64, Error> {
    match requested {
        None => Ok(bound.default),
        Some(given) if given > bound.max => Err(Error::LimitTooLarge {
            limit,
            given,
            max: bound.max,
        }),
        Some(0) => Err(Error::LimitTooSmall {
            limit,
            given: 0,
            min: 1,
        }),
        Some(given) => Ok(given),
    }
}

/// The largest limits that a request may ask for.
pub fn largest_limits(config: &RunConfig) -> RunLimits {
    Limits::largest(config).run
}

#[cfg(test)]
mod tests {
    use common::config::PerLimit;

    use super::*;

    #[test]
    fn uses_defaults_without_overrides() {
        let config = RunConfig::default();
        let limits = Limits::resolve(&config, &LimitOverrides::default()).expect("no override");
        assert_eq!(limits.run.timeout, Duration::from_secs(30));
        assert_eq!(limits.run.heap_bytes_max, 256 << 20);
        assert_eq!(
            limits.run.stack_bytes_max,
            config.limits.stack_kb.default << 10
        );
        assert_eq!(limits.output_bytes_max, config.limits.output_bytes.default);
    }

    #[test]
    fn raises_stack_to_the_minimum() {
        let requested = LimitOverrides {
            stack_kb: Some(1),
            ..LimitOverrides::default()
        };
        let limits =
            Limits::resolve(&RunConfig::default(), &requested).expect("within the maximum");
        assert_eq!(limits.run.stack_bytes_max, 64 << 10);
    }

    #[test]
    fn allows_the_maximum_and_reports_it_when_exceeded() {
        let config = RunConfig::default();
        let at = |heap_mb| LimitOverrides {
            heap_mb: Some(heap_mb),
            ..LimitOverrides::default()
        };
        let limits = Limits::resolve(&config, &at(512)).expect("the maximum");
        assert_eq!(limits.run.heap_bytes_max, 512 << 20);
        let error = Limits::resolve(&config, &at(513)).expect_err("over the maximum");
        assert_eq!(
            error,
            Error::LimitTooLarge {
                limit: "heap_mb",
                given: 513,
                max: 512
            }
        );
        assert!(error.to_string().contains("512"));
    }

    #[test]
    fn zero_is_refused_for_every_limit() {
        for (name, _) in PerLimit::BUILTIN.each() {
            let zero = |limit, _| Ok::<_, Error>((limit == name).then_some(0));
            let requested = PerLimit::BUILTIN.try_map(zero).expect("no error").into();
            let error = Limits::resolve(&RunConfig::default(), &requested).expect_err("zero");
            assert!(matches!(error, Error::LimitTooSmall { limit, .. } if limit == name));
        }
    }
}
