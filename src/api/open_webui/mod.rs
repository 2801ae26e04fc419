//! The routes under `/open-webui`, which follow Open WebUI's terminal protocol. They are not part of our OpenAPI document.
//!
//! Open WebUI forwards any method, path and query from any of its people to this prefix, with its own key. It sets
//! only the headers itself. Therefore:
//!
//! * A handler reaches the services only through [`RequestedChat`], which takes the session from those headers.
//! * Every other path under the prefix is a 404. Middleware must not rewrite such a path, or apply `?owner=` to it.
//! * Responses appear on Open WebUI's origin, so none may run a script or be cached.
//!
//! `tools` has the model's tools, `document` describes them, `pane` serves the file pane, and `upload` parses its forms.

mod document;
mod pane;
mod tools;
mod upload;

use axum::Router;
use axum::extract::{FromRequestParts, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::middleware::map_response;
use axum::response::Response;
use axum::routing::{any, get};
use common::audit::AuditNote;
use common::caller::Caller;
use common::error_code::ErrorCode;
use runs::workspace::FilePath;
use serde_json::{Value, json};
use service::Services;
use service::chats::{self, Chat, ChatId};

use super::Problem;
use crate::api::reply::Json;

const PREFIX: &str = "/open-webui";
const DOCUMENT_PATH: &str = "/open-webui/openapi.json";
const CONFIG_PATH: &str = "/open-webui/api/config";
/// Open WebUI reads these before any person has signed in. They reveal only which languages are enabled.
pub const PUBLIC_PATHS: [&str; 2] = [DOCUMENT_PATH, CONFIG_PATH];
const USER_HEADER: &str = "x-user-id";
/// Up to Open WebUI 0.13.3, an orchestrator gets `chat:ID` or `automation:ID` in this header.
const CONTEXT_HEADER: &str = "x-terminal-context-id";
/// In later versions, it gets the chat's id in this one.
const CHAT_HEADER: &str = "x-terminal-chat-id";
/// A plain terminal gets the chat's id only in this header.
const SESSION_HEADER: &str = "x-session-id";
/// Open WebUI stores its grants and each chat's choice under this id, so it must never change.
const TEMPLATE_ID: &str = "chat";
const TEMPLATES_PATH: &str = "/open-webui/api/v1/terminals/templates";

pub fn router() -> Router<Services> {
    Router::new()
        .route(DOCUMENT_PATH, get(describe_tools))
        .route(CONFIG_PATH, get(features))
        .route("/open-webui/system", get(system_prompt))
        .route(TEMPLATES_PATH, get(templates))
        .route(&format!("{TEMPLATES_PATH}/{TEMPLATE_ID}"), get(template))
        .merge(tools::router())
        .merge(pane::router())
        .route(PREFIX, any(unsupported))
        .route("/open-webui/", any(unsupported))
        .route("/open-webui/{*rest}", any(unsupported))
        .layer(map_response(confine))
}

/// Whether Open WebUI may have forwarded a request with this path from one of its people.
pub fn is_under_prefix(path: &str) -> bool {
    path.strip_prefix(PREFIX)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The chat that the request's headers name.
struct RequestedChat(Chat);

impl FromRequestParts<Services> for RequestedChat {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Services) -> Result<Self, Problem> {
        let user = single_header(&parts.headers, USER_HEADER)?.ok_or_else(|| {
            Problem::invalid(USER_HEADER, "the request has no X-User-Id header")
                .hint("add this server in Open WebUI's admin settings, not in a person's own")
        })?;
        let id = ChatId::new(user, context_of(&parts.headers)?.as_deref())?;
        let chat = Chat::open(state.clone(), Caller::of_request(parts), id).await?;
        AuditNote::update_current(|entry| entry.target.session = Some(chat.session().to_owned()));
        Ok(Self(chat))
    }
}

/// A chat has the same context in every protocol, so it keeps its session when Open WebUI or its connection changes.
fn context_of(headers: &HeaderMap) -> Result<Option<String>, Problem> {
    if let Some(context) = single_header(headers, CONTEXT_HEADER)? {
        return Ok(Some(context.to_owned()));
    }
    for name in [CHAT_HEADER, SESSION_HEADER] {
        match single_header(headers, name)? {
            Some("") => {
                return Err(Problem::invalid(
                    name,
                    format!("the header {name} is empty"),
                ));
            }
            Some(chat) => return Ok(Some(format!("chat:{chat}"))),
            None => {}
        }
    }
    Ok(None)
}

fn single_header<'a>(headers: &'a HeaderMap, name: &str) -> Result<Option<&'a str>, Problem> {
    let mut values = headers.get_all(name).iter();
    match (values.next().map(HeaderValue::to_str), values.next()) {
        (None, _) => Ok(None),
        (Some(Ok(value)), None) => Ok(Some(value)),
        _ => Err(Problem::invalid(
            name,
            format!("the header {name} must appear once, and be ASCII text"),
        )),
    }
}

fn parse_path(text: &str) -> Result<FilePath, chats::Error> {
    Ok(chats::parse_path(text)?)
}

async fn confine(mut response: Response) -> Response {
    let fixed = [
        (header::CONTENT_SECURITY_POLICY, "sandbox"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // All people and chats use the same URLs.
        (header::CACHE_CONTROL, "no-store"),
    ];
    let headers = fixed.map(|(name, value)| (name, HeaderValue::from_static(value)));
    response.headers_mut().extend(headers);
    response
}

async fn describe_tools(State(state): State<Services>) -> Json<Value> {
    Json(document::of(&state.config))
}

async fn features() -> Json<Value> {
    Json(json!({"features": {"terminal": false, "notebooks": false, "system": true}}))
}

async fn templates() -> Json<[Value; 1]> {
    Json([template().await.0])
}

/// The one template. With its scope, Open WebUI saves a new chat before it uploads the attachments.
async fn template() -> Json<Value> {
    Json(json!({"id": TEMPLATE_ID, "data": {"name": "Code interpreter", "scope": "chat"}}))
}

async fn system_prompt(RequestedChat(chat): RequestedChat) -> Result<Json<Value>, Problem> {
    Ok(Json(json!({"prompt": chat.prompt().await?})))
}

async fn unsupported(request: Request) -> Problem {
    let detail = format!("this server does not support {}", request.uri().path());
    Problem::new(ErrorCode::NotFound, detail)
        .hint("`mcp-v8 docs open-webui` lists what Open WebUI can use")
}
