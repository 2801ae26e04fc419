//! Settings for warm session processes and session retention.

use std::time::Duration;

use crate::config::range::{Range, number};
use crate::config::{Error, HistoryConfig, Machine, MemorySource, Settings, TemplatesConfig};

const DAY_SECS: u64 = 86_400;
/// Without a cgroup limit, warm sessions use at most this much by default, or a third of the memory if that is more.
const SHARED_MACHINE_WARM_MB: u64 = 4096;
/// Lower bound of the default memory budget for warm sessions, in MiB.
const WARM_MB_MIN: u64 = 32;
const WARM_MB_MAX: u64 = 1 << 20;

/// Whether sessions are enabled, and how many session processes stay warm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionsConfig {
    /// Whether sessions are disabled (`--stateless`).
    pub off: bool,
    /// Maximum idle session processes, or `None` for as many as the system's limits allow.
    pub warm_max: Option<usize>,
    /// Maximum total private memory of idle session processes, in MiB.
    pub warm_mb_max: u64,
    /// Maximum size of the disk cache of large evicted heaps, stored in their in-memory layout, in MiB.
    pub cache_mb_max: u64,
    /// Maximum engines running in addition to the node's own.
    pub engines_max: usize,
    /// Memory available to this node. A heap that cannot fit in it is not restored.
    pub memory_bytes: u64,
    /// Maximum runs waiting for one session's lock.
    pub waiting_max: usize,
    /// How long an unreferenced heap is retained.
    pub heap_ttl: Duration,
    /// How long an unused session is retained, or `None` to retain it indefinitely.
    pub idle: Option<Duration>,
    /// When runs are packed, and how long they are retained.
    pub history: HistoryConfig,
    /// The limits of templates, and the packages of the default one.
    pub templates: TemplatesConfig,
}

impl Default for SessionsConfig {
    fn default() -> Self {
        Self {
            off: false,
            warm_max: None,
            warm_mb_max: SHARED_MACHINE_WARM_MB,
            cache_mb_max: 2048,
            engines_max: 8,
            memory_bytes: 8 << 30,
            waiting_max: 64,
            heap_ttl: Duration::from_secs(7 * DAY_SECS),
            idle: None,
            history: HistoryConfig::default(),
            templates: TemplatesConfig::default(),
        }
    }
}

impl SessionsConfig {
    /// Applies the defaults and validates the settings.
    pub(in crate::config) fn new(settings: &Settings, machine: &Machine) -> Result<Self, Error> {
        let builtin = Self::default();
        let default_mb = default_warm_mb(machine);
        let warm_mb_max = settings.sessions_warm_mb.unwrap_or(default_mb);
        Range("sessions-warm-mb", 1, WARM_MB_MAX, "MiB").check(warm_mb_max)?;
        let warm_max = settings.sessions_warm_max;
        if let Some(warm_max) = warm_max {
            Range("sessions-warm-max", 1, 65_536, "sessions").check(number(warm_max))?;
        }
        let cache_mb_max = settings.heap_cache_mb.unwrap_or(builtin.cache_mb_max);
        Range("heap-cache-mb", 0, 1 << 24, "MiB").check(cache_mb_max)?;
        let engines_max = settings.engines_max.unwrap_or(builtin.engines_max);
        Range("engines-max", 1, 256, "engines").check(number(engines_max))?;
        let waiting_max = settings.session_queue_max.unwrap_or(builtin.waiting_max);
        Range("session-queue-max", 0, 65_536, "runs").check(number(waiting_max))?;
        let heap_ttl_secs = settings.heap_ttl_secs.unwrap_or(builtin.heap_ttl.as_secs());
        Range("heap-ttl-secs", 1, 3650 * DAY_SECS, "seconds").check(heap_ttl_secs)?;
        let idle_secs = settings.session_idle_secs.unwrap_or(0);
        Range("session-idle-secs", 0, 3650 * DAY_SECS, "seconds").check(idle_secs)?;
        Ok(Self {
            idle: (idle_secs > 0).then(|| Duration::from_secs(idle_secs)),
            heap_ttl: Duration::from_secs(heap_ttl_secs),
            off: settings.stateless.unwrap_or(false),
            warm_max,
            warm_mb_max,
            cache_mb_max,
            engines_max,
            memory_bytes: machine.memory_bytes,
            templates: TemplatesConfig::new(settings, default_mb)?,
            history: settings
                .history
                .unwrap_or_default()
                .validated()?
                .with_flags(settings)?,
            waiting_max,
        })
    }
}

/// The default limit of warm sessions, and of templates, in MiB. The node's memory budget usually evicts them sooner.
fn default_warm_mb(machine: &Machine) -> u64 {
    let memory_mb = machine.memory_bytes >> 20;
    let warm_mb = memory_mb / 4 * 3;
    let warm_mb = match machine.memory_from {
        MemorySource::Cgroup(_) | MemorySource::Setting => warm_mb,
        // Other programs may want the memory of a machine.
        MemorySource::Machine => warm_mb.min(SHARED_MACHINE_WARM_MB.max(memory_mb / 3)),
    };
    warm_mb.clamp(WARM_MB_MIN, WARM_MB_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(
        settings: &Settings,
        memory_mb: u64,
        memory_from: MemorySource,
    ) -> Result<SessionsConfig, Error> {
        let machine = Machine {
            memory_bytes: memory_mb << 20,
            memory_from,
            cpus: 2,
        };
        SessionsConfig::new(settings, &machine)
    }

    #[test]
    fn applies_defaults_and_rejects_invalid_values() {
        let defaults = config(&Settings::default(), 8192, MemorySource::Machine);
        assert_eq!(defaults.expect("valid settings"), SessionsConfig::default());
        let wrong = Settings {
            sessions_warm_max: Some(0),
            ..Settings::default()
        };
        assert!(config(&wrong, 8192, MemorySource::Machine).is_err());
    }

    #[test]
    fn warm_sessions_get_more_of_a_cgroup_than_of_a_machine() {
        let cgroup = || MemorySource::Cgroup("memory.max".into());
        for (memory_mb, source, warm_mb) in [
            (2048, cgroup(), 1536),
            (2048, MemorySource::Machine, 1536),
            (24_576, cgroup(), 18_432),
            (24_576, MemorySource::Machine, 8192),
        ] {
            let config = config(&Settings::default(), memory_mb, source).expect("valid settings");
            assert_eq!(config.warm_mb_max, warm_mb);
            assert_eq!(config.templates.warm_mb_max, warm_mb);
        }
    }
}
