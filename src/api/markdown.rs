//! The route that parses Markdown for the console.

use std::sync::LazyLock;

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use base::erased::spawn_blocking;
use common::caller::Caller;
use common::error_code::ErrorCode;
use common::fair_semaphore::FairSemaphore;
use serde::{Deserialize, Serialize};
use service::Services;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::markdown::{self, MarkdownNode};

use super::Problem;
use super::input::JsonBody;
use super::openapi::problems;

/// The route changes nothing, so viewers may use it although its method is `POST`.
pub const PATH: &str = "/api/markdown";
const TEXTS_MAX: usize = 100;
const TOTAL_BYTES_MAX: usize = 256 * 1024;

/// No quota covers parsing, so an owner gets at most one thread.
static PARSER_SLOT: LazyLock<FairSemaphore> = LazyLock::new(|| FairSemaphore::new(1));

problems! {
    ParseProblems: InvalidRequest InvalidJson BodyTooLarge;
}

/// The route `/api/markdown`.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(parse))
}

/// Texts to parse as Markdown.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"texts": ["All tests **pass**."]}))]
pub struct MarkdownRequestBody {
    /// At most 100 texts, of 256 KiB in total.
    #[schema(max_items = 100)]
    texts: Vec<String>,
}

/// Parsed Markdown.
#[derive(Debug, Serialize, ToSchema)]
pub struct MarkdownBody {
    /// One document for each text.
    documents: Vec<MarkdownDocument>,
}

/// The syntax tree of one text.
#[derive(Debug, Serialize, ToSchema)]
struct MarkdownDocument {
    /// The nodes, in document order.
    nodes: Vec<MarkdownNode>,
}

/// Parse Markdown.
///
/// Returns the syntax trees of texts such as an agent's replies. The syntax is CommonMark with GitHub's tables, task
/// lists and strikethrough. Nothing is stored, and every role may use the route.
#[utoipa::path(
    post,
    path = "/api/markdown",
    operation_id = "parseMarkdown",
    tag = "agents",
    request_body = MarkdownRequestBody,
    responses((status = 200, description = "The syntax trees", body = MarkdownBody), ParseProblems)
)]
pub async fn parse(
    caller: Caller,
    JsonBody(body): JsonBody<MarkdownRequestBody>,
) -> Result<Response, Problem> {
    let count = body.texts.len();
    let bytes: usize = body.texts.iter().map(String::len).sum();
    if count > TEXTS_MAX || bytes > TOTAL_BYTES_MAX {
        let detail = format!(
            "{count} texts of {bytes} bytes exceed the limit of {TEXTS_MAX} texts or {TOTAL_BYTES_MAX} bytes"
        );
        return Err(Problem::invalid("texts", detail).hint("split the request"));
    }
    let slot = PARSER_SLOT.acquire(&caller.owner).await;
    let response = spawn_blocking(move || {
        let _slot = slot;
        let documents = body.texts.iter().map(|text| MarkdownDocument {
            nodes: markdown::parse(text),
        });
        Json(MarkdownBody {
            documents: documents.collect(),
        })
        .into_response()
    });
    response
        .await
        .map_err(|_| Problem::new(ErrorCode::Internal, "the Markdown parser failed"))
}
