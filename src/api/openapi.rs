//! Builds the OpenAPI document from the route annotations, including each route's error responses.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use axum::body::Bytes;
use axum::http::Method;
use common::error_code::ErrorCode;
use utoipa::openapi::content::ContentBuilder;
use utoipa::openapi::example::ExampleBuilder;
use utoipa::openapi::path::Operation;
use utoipa::openapi::response::{Response, ResponseBuilder};
use utoipa::openapi::{OpenApi as Document, PathItem, Ref, RefOr};
use utoipa::{IntoResponses, OpenApi};
use wire::{GapBody, LineBody};

use super::problem::{CONTENT_TYPE, Problem};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "mcp-v8",
        description = "Runs JavaScript, TypeScript and Python, each run in its own sandboxed V8 \
                       process.\n\nA script that fails still counts as a finished execution: the \
                       response is 200, with a `status` other than `completed`. A rejected request \
                       returns a problem document (RFC 9457) with a stable `code`.\n\nEach node \
                       keeps a limited number of its executions in memory, for a limited time. You \
                       can query them through any node of the cluster.\n\nIf authentication is on, \
                       send a key or token in the `Authorization: Bearer` header. An admin can add \
                       `?owner=NAME` to a request to act on that owner's resources."
    ),
    servers((url = "/")),
    tags(
        (name = "executions", description = "Running code and retrieving its results"),
        (name = "sessions", description = "JavaScript state that persists between runs"),
        (name = "tasks", description = "Background code that runs even if nodes fail"),
        (name = "templates", description = "Named heaps that runs, sessions, tasks and agents start from"),
        (name = "agents", description = "Coding agents that survive crashes and can be forked at any turn"),
        (name = "tags", description = "Small JSON values shared by all nodes"),
        (name = "access", description = "Identities, owners and quotas"),
        (name = "operations", description = "Node health, metrics and metadata"),
    ),
    components(schemas(agents::AgentDelta, agents::AgentOutput, Problem, wire::StartBody, LineBody, wire::PartialBody, GapBody, ErrorCode))
)]
struct Api;

/// The errors that any guarded route can return.
const COMMON: &[ErrorCode] = &[
    ErrorCode::HostNotAllowed,
    ErrorCode::OriginNotAllowed,
    ErrorCode::Unauthorized,
    ErrorCode::Forbidden,
    ErrorCode::QueueFull,
    ErrorCode::Internal,
    ErrorCode::AuditUnavailable,
];

/// Defines named sets of error codes, which route annotations use to document their error responses.
macro_rules! problems {
    ($($name:ident: $($code:ident)*;)*) => {$(
        pub struct $name;

        impl utoipa::IntoResponses for $name {
            fn responses() -> $crate::api::openapi::Responses {
                $crate::api::openapi::responses(&[$(common::error_code::ErrorCode::$code),*])
            }
        }
    )*};
}
pub(super) use problems;

/// A route's possible responses, keyed by HTTP status.
pub type Responses = BTreeMap<String, RefOr<Response>>;

thread_local! {
    /// The code that utoipa generates for a route has no parameter that could carry this.
    static OMITS_ERROR_RESPONSES: Cell<bool> = const { Cell::new(false) };
}

/// Builds routes whose documentation will be discarded. Their error examples would take most of the time.
pub fn without_error_responses<T>(build: fn() -> T) -> T {
    OMITS_ERROR_RESPONSES.set(true);
    let routes = build();
    OMITS_ERROR_RESPONSES.set(false);
    routes
}

/// Documents `codes` and the common errors, grouped by status, with an example for each code.
pub fn responses(codes: &[ErrorCode]) -> Responses {
    if OMITS_ERROR_RESPONSES.get() {
        return Responses::new();
    }
    let mut by_status: BTreeMap<u16, Vec<ErrorCode>> = BTreeMap::new();
    let common = COMMON.iter().filter(|code| !codes.contains(code));
    for code in codes.iter().chain(common) {
        by_status.entry(code.http_status()).or_default().push(*code);
    }
    let responses = by_status.into_iter();
    let responses =
        responses.map(|(status, codes)| (status.to_string(), RefOr::T(response(&codes))));
    responses.collect()
}

/// The error responses of a route that returns only the common errors.
pub struct CommonProblems;

impl IntoResponses for CommonProblems {
    fn responses() -> Responses {
        responses(&[])
    }
}

/// The error responses of a health check, which the audit log never refuses.
pub struct HealthProblems;

impl IntoResponses for HealthProblems {
    fn responses() -> Responses {
        let mut common = responses(&[]);
        common.remove("503");
        common
    }
}

fn response(codes: &[ErrorCode]) -> Response {
    let mut content =
        ContentBuilder::new().schema(Some(RefOr::Ref(Ref::from_schema_name("Problem"))));
    let mut titles = Vec::new();
    for code in codes {
        let example = serde_json::json!({
            "type": format!("urn:mcp-v8:problem:{code}"),
            "title": code.title(),
            "status": code.http_status(),
            "detail": "a description of what is wrong with this request",
            "code": code,
        });
        let example = ExampleBuilder::new()
            .summary(code.title())
            .value(Some(example))
            .build();
        content = content.examples_from_iter([(code.as_str(), RefOr::T(example))]);
        titles.push(format!("`{code}`: {}", code.title()));
    }
    ResponseBuilder::new()
        .description(titles.join("; "))
        .content(CONTENT_TYPE, content.build())
        .build()
}

/// The parts of the document that describe the API as a whole, without any routes.
pub fn base_document() -> Document {
    Api::openapi()
}

/// The document that the route annotations produce.
static DOCUMENT: LazyLock<Document> = LazyLock::new(|| {
    let mut document = super::routes().into_openapi();
    let paths = std::mem::take(&mut document.paths.paths).into_iter();
    document.paths.paths = paths
        .map(|(path, item)| (openapi_path(&path), item))
        .collect();
    document
});

/// Converts a router path to an OpenAPI path by removing the wildcard marker, which only the router understands.
fn openapi_path(route: &str) -> String {
    route.replace("{*", "{")
}

/// The method, path and one-line summary of each route.
pub fn summaries() -> Vec<(&'static str, &'static str, &'static str)> {
    let paths = DOCUMENT.paths.paths.iter();
    let of_path = |(path, item): (&'static String, &'static PathItem)| {
        let operations = [
            ("get", &item.get),
            ("put", &item.put),
            ("post", &item.post),
            ("delete", &item.delete),
        ];
        let about = move |(method, operation): (_, &'static Option<Operation>)| {
            Some((method, &path[..], operation.as_ref()?.summary.as_deref()?))
        };
        operations.into_iter().filter_map(about)
    };
    paths.flat_map(of_path).collect()
}

/// The OpenAPI operation id for a method and route.
pub fn operation_id(method: &Method, route: &str) -> Option<&'static str> {
    let item = DOCUMENT.paths.paths.get(&openapi_path(route))?;
    let operation = match *method {
        Method::GET | Method::HEAD => &item.get,
        Method::PUT => &item.put,
        Method::POST => &item.post,
        Method::DELETE => &item.delete,
        _ => return None,
    };
    operation.as_ref()?.operation_id.as_deref()
}

/// The OpenAPI document, serialized as JSON.
pub fn document_json() -> Bytes {
    static JSON: LazyLock<Bytes> = LazyLock::new(|| {
        let mut document = serde_json::to_value(&*DOCUMENT).expect("the document is plain data");
        super::openapi_additions::complete(&mut document);
        let json = serde_json::to_string_pretty(&document);
        Bytes::from(json.expect("the document is plain data"))
    });
    JSON.clone()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::Value;

    use super::*;

    fn json() -> Value {
        serde_json::from_slice(&document_json()).expect("JSON")
    }

    #[test]
    fn is_openapi_3_1_with_valid_references() {
        let document = json();
        assert_eq!(document["openapi"], "3.1.0");
        let mut references = Vec::new();
        collect_references(&document, &mut references);
        assert!(references.len() > 20);
        for reference in references {
            let pointer = reference.strip_prefix('#').expect("a local reference");
            assert!(
                document.pointer(pointer).is_some(),
                "{reference} does not resolve"
            );
        }
    }

    fn collect_references(value: &Value, into: &mut Vec<String>) {
        match value {
            Value::Object(fields) => {
                if let Some(Value::String(reference)) = fields.get("$ref") {
                    into.push(reference.clone());
                }
                fields
                    .values()
                    .for_each(|value| collect_references(value, into));
            }
            Value::Array(items) => items.iter().for_each(|item| collect_references(item, into)),
            _ => {}
        }
    }

    #[test]
    fn every_operation_is_described_with_its_problems() {
        let document = json();
        let mut ids = BTreeSet::new();
        for (path, item) in document["paths"].as_object().expect("paths") {
            for (method, operation) in item.as_object().expect("a path item") {
                assert!(operation["summary"].is_string(), "{method} {path}");
                let id = operation["operationId"].as_str().expect("an operation id");
                assert!(ids.insert(id.to_owned()), "{id} is not unique");
                let failed = &operation["responses"]["500"]["content"][CONTENT_TYPE]["examples"];
                assert_eq!(failed["internal"]["value"]["code"], "internal", "{id}");
            }
        }
        let exec = &document["paths"]["/api/exec"]["post"]["responses"];
        assert!(exec["200"]["content"]["application/json"].is_object());
        let full = &exec["429"]["content"][CONTENT_TYPE]["examples"]["queue_full"];
        assert_eq!(full["value"]["code"], "queue_full");
        assert_eq!(summaries().len(), ids.len());
    }

    #[test]
    fn every_list_with_a_limit_has_a_cursor() {
        let document = json();
        let mut unpaged = Vec::new();
        for item in document["paths"].as_object().expect("paths").values() {
            let has = |name: &str| {
                let mut parameters = item["get"]["parameters"].as_array().into_iter().flatten();
                parameters.any(|parameter| parameter["name"] == name)
            };
            if has("limit") && !has("cursor") {
                unpaged.push(item["get"]["operationId"].as_str().expect("an id"));
            }
        }
        // This is a search, which a caller narrows by prefix instead.
        assert_eq!(unpaged, ["sessionVariables"]);
    }

    #[test]
    fn every_schema_is_described() {
        let document = json();
        let schemas = document["components"]["schemas"]
            .as_object()
            .expect("schemas");
        for (name, schema) in schemas {
            let Some(properties) = schema["properties"].as_object() else {
                continue;
            };
            assert!(!properties.is_empty(), "{name} is empty");
        }
        for name in [
            "ExecutionBody",
            "ExecutionRequestBody",
            "OutputBody",
            "Problem",
        ] {
            assert!(
                schemas[name]["description"].is_string(),
                "{name} has no description"
            );
            assert!(!schemas[name]["example"].is_null(), "{name} has no example");
        }
        let codes = schemas["ErrorCode"].to_string();
        for code in ErrorCode::ALL {
            assert!(
                codes.contains(&format!("\"{code}\"")),
                "{code} is not documented"
            );
        }
    }
}
