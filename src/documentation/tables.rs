//! Generates the reference for the tables of the configuration file.

use common::config::{Settings, table_schemas};
use serde_json::{Value, json};

use super::{check_generated_section, head, line, row, table_examples};
use crate::cli;

/// One or more tables that have the same keys.
struct Section {
    paths: Vec<String>,
    rows: String,
}

#[test]
fn configuration_page_is_current() {
    let mut sections = Vec::new();
    for (name, schema) in table_schemas().as_object().unwrap() {
        add_table(name, schema, &mut sections);
    }
    let header = head(&["key", "type", "default", "meaning"]);
    let mut examples = table_examples::read();
    let sections: Vec<_> = sections
        .iter()
        .map(|Section { paths, rows }| {
            let title = paths.join("]`, `[");
            let Some(example) = examples.remove(&paths[0]) else {
                panic!("add `## {}` to {}", paths[0], table_examples::FILE);
            };
            format!("## `[{title}]`\n\n```toml\n{example}\n```\n\n{header}{rows}")
        })
        .collect();
    assert!(examples.is_empty(), "unknown tables: {examples:?}");
    check_generated_section("configuration.md", &sections.join("\n"));
}

#[test]
fn every_top_level_key_is_a_flag_or_a_documented_table() {
    let command = cli::command();
    let serve = command.find_subcommand("serve").unwrap();
    let tables = table_schemas();
    // Serde exposes the valid keys only in this message.
    let message = error_for("no-such-key");
    let keys: Vec<_> = message.split('`').skip(3).step_by(2).collect();
    assert!(keys.contains(&"agents"), "{message}");
    for key in keys {
        let is_flag = serve.get_arguments().any(|arg| arg.get_long() == Some(key));
        assert!(
            is_flag || tables.get(key).is_some(),
            "add [{key}] to `table_schemas`"
        );
    }
}

/// Returns the error, if any, for settings that contain only this dotted key.
fn error_for(path: &str) -> String {
    let settings = path
        .rsplit('.')
        .fold(Value::Null, |value, key| json!({key: value}));
    let error = serde_json::from_value::<Settings>(settings).err();
    error.map(|error| error.to_string()).unwrap_or_default()
}

/// Adds a table and its subtables. Does nothing for other values.
fn add_table(path: &str, schema: &Value, sections: &mut Vec<Section>) {
    let Some(properties) = schema["properties"].as_object() else {
        if let Some(entry) = schema.get("additionalProperties") {
            add_table(&format!("{path}.NAME"), entry, sections);
        }
        return;
    };
    let rows: String = properties
        .iter()
        .map(|(name, property)| key_row(path, name, property))
        .collect();
    match sections.iter_mut().find(|section| section.rows == rows) {
        Some(section) => section.paths.push(path.to_owned()),
        None => sections.push(Section {
            paths: vec![path.to_owned()],
            rows,
        }),
    }
    for (name, property) in properties {
        add_table(&format!("{path}.{name}"), property, sections);
    }
}

fn key_row(path: &str, name: &str, schema: &Value) -> String {
    let key = name.replace('_', "-");
    let error = error_for(&format!("{path}.{key}"));
    assert!(!error.contains("unknown field"), "[{path}]: {error}");
    let Some(description) = schema["description"].as_str().map(line) else {
        panic!("`{key}` of [{path}] needs a doc comment");
    };
    let description = description.trim_end_matches('.');
    let (meaning, default) = match (description.split_once(". Default: "), &schema["default"]) {
        (Some((meaning, default)), _) => (meaning, default.to_owned()),
        (None, value @ (Value::Bool(_) | Value::Number(_))) => (description, value.to_string()),
        (None, _) => (description, String::new()),
    };
    row(&[&format!("`{key}`"), &type_name(schema), &default, meaning])
}

/// Names a schema's type in TOML's terms.
fn type_name(schema: &Value) -> String {
    if let Some(alternatives) = schema["anyOf"].as_array().or(schema["oneOf"].as_array()) {
        let names = alternatives.iter().map(type_name);
        let mut names: Vec<_> = names.filter(|name| name != "null").collect();
        names.dedup();
        return names.join(" or ");
    }
    // An optional value has the types `[TYPE, "null"]`.
    let name = schema["type"].get(0).unwrap_or(&schema["type"]);
    match name.as_str() {
        Some("object") => "table".to_owned(),
        Some("array") => format!("array of {}s", type_name(&schema["items"])),
        Some(name) => name.to_owned(),
        None => panic!("the schema has no type: {schema}"),
    }
}
