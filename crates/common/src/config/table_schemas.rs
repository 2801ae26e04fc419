//! Describes the tables of the configuration file, from which `docs/configuration.md` is generated.
//!
//! The doc comment of a key is its description there. It may end in `Default: VALUE.`

use std::collections::BTreeMap;

use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use super::commands::CommandsTable;
use super::net::tables::{NetTable, SecretTable};
use super::tools::ToolsTable;
use super::tools::server_table::ServerTable;
use super::{AgentsConfig, ModelsConfig, OwnerQuota, TemplatesTable};

/// Returns an object that maps the name of each table to its JSON Schema, without references.
pub fn table_schemas() -> Value {
    let mut settings = SchemaSettings::default();
    settings.inline_subschemas = true;
    let mut generator = settings.into_generator();
    json!({
        "agents": generator.subschema_for::<AgentsConfig>(),
        "blobs": generator.subschema_for::<super::BlobsTable>(),
        "commands": generator.subschema_for::<CommandsTable>(),
        "dify": generator.subschema_for::<super::DifyConfig>(),
        "history": generator.subschema_for::<super::HistoryConfig>(),
        "mcp_servers": generator.subschema_for::<BTreeMap<String, ServerTable>>(),
        "memory": generator.subschema_for::<super::MemoryConfig>(),
        "models": generator.subschema_for::<ModelsConfig>(),
        "net": generator.subschema_for::<BTreeMap<String, NetTable>>(),
        "open-webui": generator.subschema_for::<super::OpenWebUiConfig>(),
        "placement": generator.subschema_for::<super::PlacementConfig>(),
        "python": generator.subschema_for::<super::PythonTable>(),
        "quotas": generator.subschema_for::<BTreeMap<String, OwnerQuota>>(),
        "restore": generator.subschema_for::<super::RestoreConfig>(),
        "scrub": generator.subschema_for::<super::ScrubConfig>(),
        "secrets": generator.subschema_for::<BTreeMap<String, SecretTable>>(),
        "templates": generator.subschema_for::<TemplatesTable>(),
        "tools": generator.subschema_for::<ToolsTable>(),
    })
}
