//! The routes of Open WebUI's file pane, which also serve attachments and the files in messages.

use axum::Router;
use axum::body::Body;
use axum::extract::Path;
use axum::http::{HeaderMap, Uri, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{delete, get, post};
use common::util::media_type;
use runs::workspace::FilePath;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use service::Services;
use service::chats::{Chat, FileSearch, FoundFile, shown_path};

use super::tools::{PathArgument, contents_response, read_arguments};
use super::upload::UploadedFile;
use super::{RequestedChat, SESSION_HEADER, context_of, parse_path};
use crate::api::input::{self, JsonBody};
use crate::api::reply::Json;
use crate::api::{Problem, content_type};

const SEARCH_RESULTS: usize = 20;

pub(super) fn router() -> Router<Services> {
    Router::new()
        .route("/open-webui/files/cwd", get(root).post(root))
        .route("/open-webui/files/list", get(list))
        .route("/open-webui/files/search", get(search))
        .route("/open-webui/files/read", get(read))
        .route("/open-webui/files/view", get(view))
        .route("/open-webui/files/serve/{*path}", get(serve))
        .route("/open-webui/files/upload", post(upload))
        .route("/open-webui/files/mkdir", post(create_directory))
        .route("/open-webui/files/move", post(move_file))
        .route("/open-webui/files/delete", delete(remove))
}

#[derive(Clone, Copy, Default, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
enum FileType {
    File,
    Directory,
    #[default]
    Any,
}

#[derive(Serialize)]
struct EntryBody {
    name: String,
    path: String,
    #[serde(rename = "type")]
    kind: FileType,
    size: u64,
    /// In seconds since the Unix epoch.
    modified: u64,
}

impl From<FoundFile> for EntryBody {
    fn from(file: FoundFile) -> Self {
        Self {
            name: file.name,
            path: file.path,
            kind: if file.is_directory {
                FileType::Directory
            } else {
                FileType::File
            },
            size: file.bytes,
            modified: file.modified_ms / 1000,
        }
    }
}

#[derive(Serialize)]
struct ListBody {
    dir: String,
    writable: bool,
    entries: Vec<EntryBody>,
}

#[derive(Serialize)]
struct SearchBody {
    results: Vec<EntryBody>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct DirectoryQuery {
    directory: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct SearchQuery {
    query: String,
    path: String,
    limit: Option<usize>,
    #[serde(rename = "type")]
    kind: FileType,
    show_hidden: bool,
}

#[derive(Deserialize)]
struct MoveBody {
    source: String,
    destination: String,
}

/// The pane also posts each directory that it opens. That must not move the code, whose relative paths would change.
async fn root(_chat: RequestedChat) -> Json<Value> {
    let root = shown_path(&FilePath::workspace());
    Json(json!({"cwd": root, "home": root, "root": {"path": root, "label": "workspace"}}))
}

async fn list(RequestedChat(chat): RequestedChat, uri: Uri) -> Result<Json<ListBody>, Problem> {
    let directory = parse_path(&input::query::<DirectoryQuery>(&uri)?.directory)?;
    let entries = entry_bodies(chat.list(&directory).await?);
    Ok(Json(ListBody {
        dir: shown_path(&directory),
        writable: true,
        entries,
    }))
}

async fn search(RequestedChat(chat): RequestedChat, uri: Uri) -> Result<Json<SearchBody>, Problem> {
    let query: SearchQuery = input::query(&uri)?;
    let search = FileSearch {
        text: query.query,
        is_directory: match query.kind {
            FileType::File => Some(false),
            FileType::Directory => Some(true),
            FileType::Any => None,
        },
        includes_hidden: query.show_hidden,
        results_max: query.limit.unwrap_or(SEARCH_RESULTS),
    };
    let found = chat.search(&parse_path(&query.path)?, search).await?;
    Ok(Json(SearchBody {
        results: entry_bodies(found),
    }))
}

fn entry_bodies(files: Vec<FoundFile>) -> Vec<EntryBody> {
    files.into_iter().map(EntryBody::from).collect()
}

async fn read(RequestedChat(chat): RequestedChat, uri: Uri) -> Result<Response, Problem> {
    let (path, lines) = read_arguments(&uri)?;
    Ok(contents_response(&path, chat.read(&path, lines).await?))
}

async fn view(RequestedChat(chat): RequestedChat, uri: Uri) -> Result<Response, Problem> {
    download(&chat, &input::query::<PathArgument>(&uri)?.path).await
}

/// Serves a page under its own path, so that its relative links work.
async fn serve(
    RequestedChat(chat): RequestedChat,
    Path(path): Path<String>,
) -> Result<Response, Problem> {
    download(&chat, &format!("/{}", path.trim_start_matches('/'))).await
}

async fn download(chat: &Chat, path: &str) -> Result<Response, Problem> {
    let path = parse_path(path)?;
    let (bytes, encoding, contents) = chat.download(&path).await?;
    let kind = content_type::headers(media_type::of_name(path.as_str()), encoding);
    let size = [(header::CONTENT_LENGTH, bytes)];
    Ok((kind, size, Body::from_stream(contents)).into_response())
}

async fn upload(
    RequestedChat(chat): RequestedChat,
    headers: HeaderMap,
    uri: Uri,
    body: Body,
) -> Result<Json<Value>, Problem> {
    // A plain terminal gets the attachments of a first message before the chat has an id. The chat would not see them.
    if context_of(&headers)?.is_none() {
        let problem = Problem::invalid(SESSION_HEADER, "the upload names no chat");
        return Err(problem.hint(
            "send a message first, or set the connection's `server_type` as `mcp-v8 docs open-webui` shows",
        ));
    }
    let directory = parse_path(&input::query::<DirectoryQuery>(&uri)?.directory)?;
    let file = UploadedFile::open(&headers, body).await?;
    let path = parse_path(&format!("{}/{}", shown_path(&directory), file.name))?;
    let bytes = if file.is_from_editor {
        chat.save_text(path.clone(), file.contents).await?
    } else {
        chat.write(path.clone(), file.contents).await?
    };
    Ok(Json(json!({"path": shown_path(&path), "size": bytes})))
}

async fn create_directory(
    RequestedChat(chat): RequestedChat,
    JsonBody(body): JsonBody<PathArgument>,
) -> Result<Json<Value>, Problem> {
    let path = parse_path(&body.path)?;
    chat.create_directory(path.clone()).await?;
    Ok(Json(json!({"path": shown_path(&path)})))
}

async fn move_file(
    RequestedChat(chat): RequestedChat,
    JsonBody(body): JsonBody<MoveBody>,
) -> Result<Json<Value>, Problem> {
    let source = parse_path(&body.source)?;
    let destination = parse_path(&body.destination)?;
    chat.move_to(&source, destination.clone()).await?;
    Ok(Json(
        json!({"source": shown_path(&source), "destination": shown_path(&destination)}),
    ))
}

async fn remove(RequestedChat(chat): RequestedChat, uri: Uri) -> Result<Json<EntryBody>, Problem> {
    let path = parse_path(&input::query::<PathArgument>(&uri)?.path)?;
    Ok(Json(chat.remove(&path).await?.into()))
}
