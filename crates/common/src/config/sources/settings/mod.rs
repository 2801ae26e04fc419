//! Every server setting. The field comments are the `--help` text and the source of `docs/settings.md`.
//!
//! Each file's macro appends its fields to one flat struct, because `serde(flatten)` cannot reject unknown keys. The
//! fields' types are imported here.

#[macro_use]
mod access;
#[macro_use]
mod cluster;
#[macro_use]
mod durable;
#[macro_use]
mod egress;
#[macro_use]
mod listening;
#[macro_use]
mod operations;
#[macro_use]
mod runs;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use serde::Deserialize;

use crate::config::auth::quotas::QuotaTable;
use crate::config::commands::CommandsTable;
use crate::config::net::tables::{NetTable, SecretTable};
use crate::config::tools::ToolsTable;
use crate::config::tools::entry::ServerEntry;
use crate::config::{AuthMethod, LogFormat, S3Durability, SandboxMode};

/// Collects the fields of the sections in brackets, and then generates `Settings` and `Settings::or`.
macro_rules! settings {
    ([$section:ident $($later:ident)*] $($fields:tt)*) => {
        $section! { [$($later)*] $($fields)* }
    };
    ([] $($(#[$meta:meta])* $field:ident: $kind:ty,)*) => {
        /// The settings from one source: flags and environment variables, or the configuration file.
        ///
        /// `None` means that the source does not set the value. Flag names, environment variable names (`MCP_V8_…`)
        /// and configuration file keys are all derived from these fields.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, clap::Args)]
        #[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
        pub struct Settings {
            $(
                $(#[$meta])*
                #[serde(deserialize_with = "super::flag_syntax::deserialize")]
                pub $field: Option<$kind>,
            )*
        }

        impl Settings {
            /// Merges two sources, taking each unset value from `other`.
            #[must_use]
            pub fn or(self, other: Self) -> Self {
                Self { $($field: self.$field.or(other.$field),)* }
            }
        }
    };
}

settings! { [listening access cluster runs egress durable operations] }
