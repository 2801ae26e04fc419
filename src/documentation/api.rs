//! Generates the HTTP API reference from the OpenAPI document.

use serde_json::Value;

use super::{check_generated_section, head, line, row};
use crate::api::openapi;

#[test]
fn api_page_is_current() {
    let document: Value = serde_json::from_slice(&openapi::document_json()).expect("JSON");
    let routes = openapi::summaries();
    let mut page = "## Routes\n\n".to_owned();
    page += &head(&["", ""]);
    for (method, path, summary) in &routes {
        let title = title(method, path);
        page += &row(&[&format!("[`{title}`](#{})", anchor(&title)), summary]);
    }
    for (method, path, summary) in &routes {
        let operation = &document["paths"][path][method];
        page += &format!("\n### `{}`\n\n", title(method, path));
        page += &paragraphs(&format!("{summary} {}", text(&operation["description"])));
        page += &parameters(operation);
        page += &body(operation);
        page += &replies(operation);
    }
    page += "\n## Bodies\n";
    for (name, schema) in document["components"]["schemas"]
        .as_object()
        .expect("the document has schemas")
    {
        page += &schema_section(name, schema);
    }
    check_generated_section("api.md", &page);
}

fn title(method: &str, path: &str) -> String {
    format!("{} {path}", method.to_uppercase())
}

/// The Markdown anchor of a heading.
fn anchor(title: &str) -> String {
    let kept = |letter: &char| letter.is_alphanumeric() || " -_".contains(*letter);
    let kept: String = title.chars().filter(kept).collect();
    kept.to_lowercase().replace(' ', "-")
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn paragraphs(text: &str) -> String {
    let lines = text.split("\n\n").map(line);
    let lines = lines.filter(|line| !line.is_empty());
    lines.map(|line| line + "\n\n").collect()
}

fn parameters(operation: &Value) -> String {
    // The page's introduction describes the shared parameters, which are references.
    let all = operation["parameters"].as_array().into_iter().flatten();
    let parameters: Vec<_> = all
        .filter(|parameter| parameter["$ref"].is_null())
        .collect();
    if parameters.is_empty() {
        return String::new();
    }
    let mut table = head(&["parameter", "location", "type", "meaning"]);
    for one in parameters {
        table += &row(&[
            &format!("`{}`", text(&one["name"])),
            text(&one["in"]),
            &kind(&one["schema"]),
            &line(text(&one["description"])),
        ]);
    }
    table + "\n"
}

fn body(operation: &Value) -> String {
    let body = &operation["requestBody"];
    if body.is_null() {
        return String::new();
    }
    let about = line(text(&body["description"]));
    let about = if about.is_empty() {
        about
    } else {
        format!(" {about}.")
    };
    format!("Body: {}.{about}\n\n", contents(body))
}

/// Lists a body's content types with their schemas.
fn contents(body: &Value) -> String {
    let Some(contents) = body["content"].as_object() else {
        return "empty".to_owned();
    };
    let each = contents
        .iter()
        .map(|(form, content)| format!("{} as `{form}`", kind(&content["schema"])));
    each.collect::<Vec<_>>().join(", ")
}

fn replies(operation: &Value) -> String {
    let mut replies = String::new();
    for (status, reply) in operation["responses"]
        .as_object()
        .expect("the operation has responses")
    {
        let problems = &reply["content"]["application/problem+json"]["examples"];
        let about = match problems.as_object() {
            Some(problems) => {
                let codes = problems.keys().map(|code| format!("`{code}`"));
                codes.collect::<Vec<_>>().join(", ")
            }
            None => format!("{}: {}", line(text(&reply["description"])), contents(reply)),
        };
        replies += &format!("* {status}: {about}\n");
    }
    replies
}

/// A short description of a schema's type.
fn kind(schema: &Value) -> String {
    if let Some(name) = schema["$ref"].as_str() {
        let name = name.rsplit('/').next().unwrap_or(name);
        return format!("[{name}](#{})", anchor(name));
    }
    if let Some(either) = schema["oneOf"].as_array() {
        let kinds = either.iter().filter(|one| one["type"] != "null").map(kind);
        return kinds.collect::<Vec<_>>().join(" or ");
    }
    let kind_name = match &schema["type"] {
        Value::Array(either) => either.iter().find(|one| *one != "null"),
        one => Some(one),
    };
    match kind_name.and_then(Value::as_str) {
        Some("string") if schema["format"] == "binary" => "bytes".to_owned(),
        Some("string") => "text".to_owned(),
        Some("integer" | "number") => "number".to_owned(),
        Some("array") => format!("list of {}", kind(&schema["items"])),
        Some("object") if schema["additionalProperties"].is_object() => {
            format!("object of {}", kind(&schema["additionalProperties"]))
        }
        Some(other) => other.to_owned(),
        None => "any JSON".to_owned(),
    }
}

/// Documents one schema: its fields or values, and an example.
fn schema_section(name: &str, schema: &Value) -> String {
    let mut part = format!(
        "\n### {name}\n\n{}",
        paragraphs(text(&schema["description"]))
    );
    if let Some(values) = schema["enum"].as_array() {
        let values = values.iter().map(|value| format!("`{}`", text(value)));
        part += &(values.collect::<Vec<_>>().join(", ") + "\n");
    }
    if let Some(fields) = schema["properties"].as_object() {
        part += &head(&["field", "type", "meaning"]);
        let required = schema["required"].as_array();
        for (field, schema) in fields {
            let is_required = required.is_some_and(|all| all.iter().any(|one| one == field));
            let about = match schema["description"].as_str() {
                Some(about) => about,
                None => text(&schema["oneOf"][1]["description"]),
            };
            let optional = if is_required { "" } else { ", optional" };
            part += &row(&[
                &format!("`{field}`"),
                &(kind(schema) + optional),
                &line(about),
            ]);
        }
    }
    if !schema["example"].is_null() {
        part += &format!("\n```json\n{:#}\n```\n", schema["example"]);
    }
    part
}
