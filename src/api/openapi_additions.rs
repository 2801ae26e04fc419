//! Adds to the OpenAPI document what route annotations cannot express: the parameters that middleware handles, and
//! schemas in the forms that client generators accept.

use serde_json::{Value, json};

const BINARY_TYPES: [&str; 2] = ["application/octet-stream", "application/x-tar"];

/// Completes the document that the annotations produced.
pub fn complete(document: &mut Value) {
    // The empty requirement stands for a server without authentication.
    document["security"] = json!([{ "bearer": [] }, {}]);
    let components = &mut document["components"];
    components["securitySchemes"] = json!({
        "bearer": { "type": "http", "scheme": "bearer", "description": "An API key or a token" },
    });
    components["parameters"] = json!({
        "owner": query_parameter("owner", "Act on this owner's resources. Only an admin can name another owner."),
        "session_id": query_parameter("session_id", "Fail with 404 unless the session exists and has this id."),
    });
    components["parameters"]["session_id"]["schema"]["pattern"] = json!("^[0-9a-f]{32}$");
    flatten_agent_event(&mut components["schemas"]);
    for (path, item) in members(&mut document["paths"]) {
        for (_, operation) in members(item) {
            add_parameters(path, operation);
            if let Some(body) = operation.get_mut("requestBody") {
                describe_content(body);
            }
            for (_, response) in members(&mut operation["responses"]) {
                describe_content(response);
            }
        }
    }
}

fn members(object: &mut Value) -> impl Iterator<Item = (&String, &mut Value)> {
    object.as_object_mut().into_iter().flatten()
}

fn items(array: &Value) -> Vec<Value> {
    array.as_array().cloned().unwrap_or_default()
}

fn query_parameter(name: &str, description: &str) -> Value {
    json!({ "name": name, "in": "query", "description": description, "required": false, "schema": { "type": "string" } })
}

fn add_parameters(path: &str, operation: &mut Value) {
    if !path.starts_with("/api/") {
        return;
    }
    let mut parameters = items(&operation["parameters"]);
    for parameter in &mut parameters {
        if parameter["name"] == "Idempotency-Key" {
            parameter["schema"] = json!({ "type": "string", "minLength": 1, "maxLength": 255 });
        } else if parameter["in"] == "header" {
            // An optional header is absent, never null.
            parameter["schema"] = json!({ "type": "string" });
        }
    }
    if super::session_id::session_in(path).is_some() {
        parameters.push(json!({ "$ref": "#/components/parameters/session_id" }));
    }
    parameters.push(json!({ "$ref": "#/components/parameters/owner" }));
    operation["parameters"] = Value::Array(parameters);
}

/// Sets the schemas of the raw bytes and forms in a request body or response.
fn describe_content(body: &mut Value) {
    let Some(contents) = body.get_mut("content") else {
        return;
    };
    let binary = json!({ "type": "string", "format": "binary" });
    for (media_type, content) in members(contents) {
        if BINARY_TYPES.contains(&media_type.as_str()) {
            content["schema"] = binary.clone();
        } else if media_type == "multipart/form-data" {
            content["schema"] = json!({
                "type": "object",
                "description": "Any other text part is an option with the name of a query parameter.",
                "required": ["code"],
                "properties": {
                    "code": { "type": "string", "description": "The source code." },
                    "files": { "type": "array", "items": binary, "description": "Written under their file names." },
                },
            });
        }
    }
}

/// Copies the common fields of `AgentEvent` into each variant, because generators reject an `allOf` around a `oneOf`.
fn flatten_agent_event(schemas: &mut Value) {
    let kinds = schemas
        .as_object_mut()
        .and_then(|schemas| schemas.shift_remove("AgentEventKind"));
    let mut event = schemas["AgentEvent"].take();
    let common = &mut event["allOf"][1];
    let mut references = Vec::new();
    for mut variant in items(&kinds.unwrap_or_default()["oneOf"]) {
        for (name, property) in members(&mut common["properties"]) {
            variant["properties"][name] = property.clone();
        }
        variant["required"] =
            Value::Array([items(&common["required"]), items(&variant["required"])].concat());
        let tag = variant["properties"]["type"]["enum"][0].as_str();
        let name = format!("AgentEvent_{}", tag.expect("each variant has a tag"));
        references.push(json!({ "$ref": format!("#/components/schemas/{name}") }));
        schemas[name] = variant;
    }
    schemas["AgentEvent"] = json!({ "description": event["description"], "oneOf": references });
}
