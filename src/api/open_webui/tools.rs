//! The routes that only the model calls. It also lists directories, through the file pane's route.

use axum::http::{Uri, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use bytes::Bytes;
use common::audit::AuditNote;
use common::hint::Reader;
use futures::{StreamExt as _, stream};
use runs::run::Language;
use runs::workspace::FilePath;
use serde::Deserialize;
use serde_json::{Value, json};
use service::Services;
use service::chats::{Chat, Contents, LineRange, shown_path};

use super::{RequestedChat, parse_path};
use crate::api::Problem;
use crate::api::input::{self, JsonBody};
use crate::api::reply::Json;

pub(super) fn router() -> Router<Services> {
    Router::new()
        .route("/open-webui/run/python", post(run_python))
        .route("/open-webui/run/js", post(run_js))
        .route("/open-webui/run/command", post(run_command))
        .route("/open-webui/files/excerpt", get(read_file))
        .route("/open-webui/files/write", post(write_file))
        .route("/open-webui/files/display", get(display_file))
}

#[derive(Deserialize)]
struct CodeBody {
    code: String,
}

#[derive(Deserialize)]
struct CommandBody {
    command: String,
}

#[derive(Deserialize)]
struct WriteBody {
    path: String,
    content: String,
}

#[derive(Deserialize)]
pub(super) struct PathArgument {
    pub path: String,
}

#[derive(Deserialize)]
struct ReadQuery {
    path: String,
    start_line: Option<usize>,
    end_line: Option<usize>,
}

async fn run_python(
    RequestedChat(chat): RequestedChat,
    note: Option<Extension<AuditNote>>,
    JsonBody(body): JsonBody<CodeBody>,
) -> Result<Json<Value>, Problem> {
    run(&chat, note, Language::Python, body.code).await
}

async fn run_js(
    RequestedChat(chat): RequestedChat,
    note: Option<Extension<AuditNote>>,
    JsonBody(body): JsonBody<CodeBody>,
) -> Result<Json<Value>, Problem> {
    run(&chat, note, Language::Auto, body.code).await
}

async fn run_command(
    RequestedChat(chat): RequestedChat,
    note: Option<Extension<AuditNote>>,
    JsonBody(body): JsonBody<CommandBody>,
) -> Result<Json<Value>, Problem> {
    run(&chat, note, Language::Bash, body.command).await
}

async fn run(
    chat: &Chat,
    note: Option<Extension<AuditNote>>,
    language: Language,
    code: String,
) -> Result<Json<Value>, Problem> {
    if let Some(note) = note {
        note.record_run(&code, Some(chat.session()), None);
    }
    let reply = chat.run(language, code).await;
    let reply = reply.map_err(|error| Problem::from(error).for_reader(Reader::CodeOnly))?;
    let mut body = json!({"text": reply.text, "is_error": reply.is_error});
    if !reply.images.is_empty() {
        // Open WebUI turns each such string into an image for the model.
        let images = reply.images.iter();
        body["images"] = images
            .map(|image| format!("data:{};base64,{}", image.media_type, image.base64.text()))
            .collect();
    }
    Ok(Json(body))
}

async fn read_file(RequestedChat(chat): RequestedChat, uri: Uri) -> Result<Response, Problem> {
    let (path, lines) = read_arguments(&uri)?;
    let contents = chat.read_for_model(&path, lines).await?;
    Ok(contents_response(&path, contents))
}

pub(super) fn read_arguments(uri: &Uri) -> Result<(FilePath, LineRange), Problem> {
    let query: ReadQuery = input::query(uri)?;
    let lines = LineRange::new(query.start_line, query.end_line)?;
    Ok((parse_path(&query.path)?, lines))
}

pub(super) fn contents_response(path: &FilePath, contents: Contents) -> Response {
    match contents {
        Contents::Text {
            text,
            lines_total,
            note,
        } => {
            let path = shown_path(path);
            let mut body = json!({"path": path, "total_lines": lines_total, "content": text});
            if let Some(note) = note {
                body["note"] = note.into();
            }
            Json(body).into_response()
        }
        Contents::Image { media_type, bytes } => {
            ([(header::CONTENT_TYPE, media_type)], bytes).into_response()
        }
    }
}

async fn write_file(
    RequestedChat(chat): RequestedChat,
    JsonBody(body): JsonBody<WriteBody>,
) -> Result<Json<Value>, Problem> {
    if body.path.ends_with('/') {
        let problem = Problem::invalid("path", "the path ends in a slash");
        return Err(problem.hint("include the file's name"));
    }
    let path = parse_path(&body.path)?;
    let contents = stream::iter([Ok(Bytes::from(body.content))]).boxed();
    let bytes = chat.write(path.clone(), contents).await?;
    Ok(Json(json!({"path": shown_path(&path), "size": bytes})))
}

/// Open WebUI shows the file itself, if the response says that it exists.
async fn display_file(
    RequestedChat(chat): RequestedChat,
    uri: Uri,
) -> Result<Json<Value>, Problem> {
    let path = parse_path(&input::query::<PathArgument>(&uri)?.path)?;
    let exists = chat.has_file(&path).await?;
    Ok(Json(json!({"path": shown_path(&path), "exists": exists})))
}
