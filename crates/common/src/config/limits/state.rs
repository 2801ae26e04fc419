//! Limits on the state of a session.

use worker_protocol::layout::TABLE_ENTRIES_MAX;

use crate::config::range::{Range, number};
use crate::config::{Error, Settings};

/// Limits on the state of one session. A run that exceeds any of them is not committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateConfig {
    /// Maximum size of one run's encoded delta, in bytes.
    pub delta_bytes_max: u64,
    /// Maximum 4,096-byte pages to examine after a run.
    pub touched_pages_max: u64,
    /// `delta_bytes_max` for Python runs. It is larger, unless the operator has set that limit.
    pub python_delta_bytes_max: u64,
    /// The same for `touched_pages_max`.
    pub python_touched_pages_max: u64,
    /// Maximum memory mappings.
    pub mappings_max: usize,
    /// Maximum address space, in GiB, whether or not it is backed by memory.
    pub address_gb_max: u64,
    /// Maximum size of the page tables of a session's process, in MiB.
    pub page_tables_mb_max: u64,
    /// Whether to compare the entire memory with the state built from the deltas after each run.
    pub verify: bool,
}

impl Default for StateConfig {
    fn default() -> Self {
        Self {
            delta_bytes_max: 64 << 20,
            touched_pages_max: 64 << 10,
            // A session file with a larger delta could not be imported.
            python_delta_bytes_max: 256 << 20,
            python_touched_pages_max: 256 << 10,
            mappings_max: 8 << 10,
            address_gb_max: 1 << 10,
            page_tables_mb_max: 64,
            verify: cfg!(debug_assertions),
        }
    }
}

impl StateConfig {
    /// Applies the defaults and validates the settings.
    pub(in crate::config) fn new(settings: &Settings) -> Result<Self, Error> {
        let builtin = Self::default();
        let checked = |flag, min, max, unit, value: Option<u64>, default| {
            Range(flag, min, max, unit).check(value.unwrap_or(default))
        };
        let mappings_max = settings.mappings_max.unwrap_or(builtin.mappings_max);
        let mappings = number(TABLE_ENTRIES_MAX);
        Range("mappings-max", 256, mappings, "mappings").check(number(mappings_max))?;
        Ok(Self {
            delta_bytes_max: checked(
                "delta-bytes-max",
                64 << 10,
                1 << 30,
                "bytes",
                settings.delta_bytes_max,
                builtin.delta_bytes_max,
            )?,
            touched_pages_max: checked(
                "touched-pages-max",
                1 << 10,
                1 << 20,
                "pages",
                settings.touched_pages_max,
                builtin.touched_pages_max,
            )?,
            python_delta_bytes_max: settings
                .delta_bytes_max
                .unwrap_or(builtin.python_delta_bytes_max),
            python_touched_pages_max: settings
                .touched_pages_max
                .unwrap_or(builtin.python_touched_pages_max),
            mappings_max,
            // A fresh worker already reserves 17 GiB of address space.
            address_gb_max: checked(
                "address-gb-max",
                32,
                8 << 10,
                "GiB",
                settings.address_gb_max,
                builtin.address_gb_max,
            )?,
            page_tables_mb_max: checked(
                "page-tables-mb-max",
                4,
                4 << 10,
                "MiB",
                settings.page_tables_mb_max,
                builtin.page_tables_mb_max,
            )?,
            verify: settings.verify_states.unwrap_or(builtin.verify),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explicit_limits_also_bind_python() {
        let settings = Settings {
            delta_bytes_max: Some(1 << 20),
            touched_pages_max: Some(2000),
            ..Settings::default()
        };
        let config = StateConfig::new(&settings).expect("the limits are valid");
        assert_eq!(config.python_delta_bytes_max, 1 << 20);
        assert_eq!(config.python_touched_pages_max, 2000);
    }

    #[test]
    fn applies_defaults_and_rejects_invalid_values() {
        let silent = StateConfig::new(&Settings::default()).expect("the defaults are valid");
        assert_eq!(silent, StateConfig::default());
        for wrong in [
            Settings {
                delta_bytes_max: Some(1),
                ..Settings::default()
            },
            Settings {
                touched_pages_max: Some(u64::MAX),
                ..Settings::default()
            },
            Settings {
                mappings_max: Some(TABLE_ENTRIES_MAX + 1),
                ..Settings::default()
            },
            Settings {
                address_gb_max: Some(1),
                ..Settings::default()
            },
            Settings {
                page_tables_mb_max: Some(0),
                ..Settings::default()
            },
        ] {
            assert!(StateConfig::new(&wrong).is_err(), "{wrong:?}");
        }
    }
}
