//! The route that Dify's code and template steps call in place of its own sandbox.
//!
//! Dify shows only the status of a response other than 200. A refusal is therefore a 200 with a negative `code` and a
//! message, except where its sandbox has a status too: 400 for a language, 401 for the key, and 503 for overload.

use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{any, post};
use axum::{Extension, Router};
use common::audit::AuditNote;
use common::caller::Caller;
use common::error_code::ErrorCode;
use runs::run::Language;
use serde::{Deserialize, Serialize};
use service::Services;
use service::steps::{Step, StepOutcome};

use super::Problem;
use super::input::JsonBody;
use super::reply::Json;

const PREFIX: &str = "/dify/";
const KEY_HEADER: &str = "x-api-key";

/// The routes under `/dify`. They follow Dify's protocol, and are not part of our OpenAPI document.
pub fn router() -> Router<Services> {
    Router::new()
        .route("/dify/v1/sandbox/run", post(run))
        .route("/dify/{*rest}", any(unsupported))
}

/// Whether this path accepts a key in `X-Api-Key`.
pub fn is_under_prefix(path: &str) -> bool {
    path.starts_with(PREFIX)
}

/// Presents the key in `X-Api-Key` as a bearer credential, for these routes only.
pub fn adopt_key(request: &mut Request) {
    if is_under_prefix(request.uri().path())
        && let Some(key) = request.headers_mut().remove(KEY_HEADER)
        && let Ok(mut bearer) = HeaderValue::from_bytes(&[b"Bearer ", key.as_bytes()].concat())
    {
        bearer.set_sensitive(true);
        request.headers_mut().insert(header::AUTHORIZATION, bearer);
    }
}

/// `preload` is ignored, as it is by default in Dify's sandbox.
#[derive(Deserialize)]
struct StepBody {
    language: String,
    code: String,
    enable_network: Option<bool>,
}

#[derive(Serialize)]
struct Envelope {
    code: i32,
    message: String,
    data: Option<OutcomeBody>,
}

#[derive(Serialize)]
struct OutcomeBody {
    stdout: String,
    stderr: String,
    /// Any text here fails the step.
    error: String,
    exit_code: i32,
}

impl From<StepOutcome> for Envelope {
    fn from(outcome: StepOutcome) -> Self {
        let error = match outcome.exit_code {
            0 => String::new(),
            code => format!("process exited with code {code}\n{}", outcome.stderr),
        };
        Self {
            code: 0,
            message: "success".to_owned(),
            data: Some(OutcomeBody {
                stdout: outcome.stdout,
                stderr: outcome.stderr,
                error,
                exit_code: outcome.exit_code,
            }),
        }
    }
}

async fn run(
    State(state): State<Services>,
    caller: Caller,
    note: Option<Extension<AuditNote>>,
    body: Result<JsonBody<StepBody>, Problem>,
) -> Response {
    let body = match body {
        Ok(JsonBody(body)) => body,
        Err(problem) => return refusal(StatusCode::OK, &problem),
    };
    let language = match body.language.as_str() {
        "python3" => Language::Python,
        "nodejs" => Language::JavaScript,
        _ => {
            let problem = Problem::invalid("language", "unsupported language");
            let problem = problem.hint("use `python3` or `nodejs`");
            return refusal(StatusCode::BAD_REQUEST, &problem);
        }
    };
    if let Some(note) = note {
        note.record_run(&body.code, None, None);
    }
    let step = Step {
        language,
        code: body.code,
        has_network: body.enable_network.unwrap_or(false),
    };
    match state.run_step(&caller, step).await {
        Ok(outcome) => Json(Envelope::from(outcome)).into_response(),
        Err(error) => {
            let problem = Problem::from(error);
            refusal(refusal_status(problem.code()), &problem)
        }
    }
}

/// A load balancer retries a 503 on another node, so it is only for what another node may be able to run.
fn refusal_status(code: ErrorCode) -> StatusCode {
    let is_lasting = matches!(
        code,
        ErrorCode::QuotaExceeded | ErrorCode::OlderMember | ErrorCode::PythonUnavailable
    );
    if code.retryable() && !is_lasting {
        StatusCode::SERVICE_UNAVAILABLE
    } else {
        StatusCode::OK
    }
}

async fn unsupported() -> Response {
    let problem = Problem::new(
        ErrorCode::NotFound,
        "only POST /dify/v1/sandbox/run is supported",
    );
    let problem = problem.hint("an operator sets the packages with --python-packages");
    refusal(StatusCode::NOT_FOUND, &problem)
}

fn refusal(status: StatusCode, problem: &Problem) -> Response {
    let reported = match status {
        StatusCode::OK => problem.code().http_status(),
        status => status.as_u16(),
    };
    let envelope = Envelope {
        code: -i32::from(reported),
        message: problem.message(),
        data: None,
    };
    (status, Extension(problem.code()), Json(envelope)).into_response()
}
