//! Authentication middleware: identifies the [`Caller`] before any handler runs, and serves the OAuth metadata.

use axum::extract::{MatchedPath, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use common::audit::AuditNote;
use common::caller::{Caller, Forbidden, Owner, Role};
use common::error_code::{CallerError as _, ErrorCode};
use common::fair_semaphore::FairPermit;
use futures::StreamExt as _;
use http_body_util::BodyExt as _;
use serde::Serialize;
use service::Services;
use service::access::{Access, AuthenticatedCaller, Denied, OnExpiry};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::in_flight::Meter;
use super::locality::{Locality, Stranger};
use super::openapi::problems;
use super::{Problem, dify, open_webui, public_url, revocable_body};

problems! {
    MetadataProblems: NotFound;
}

/// The routes for the OAuth protected resource metadata.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(metadata))
        .routes(routes!(metadata_of_mcp))
}

/// The path at which clients discover the token issuer.
const METADATA: &str = "/.well-known/oauth-protected-resource";
/// Clients probe this prefix for OAuth metadata. A 401 in place of a 404 would hide that there is none.
pub const WELL_KNOWN: &str = "/.well-known/";
/// The only long poll that is not a GET request.
const CLAIM_ROUTE: &str = "/api/tasks/{id}/calls/claim";
/// Health routes. They need no authentication, because they reveal only whether the node is up.
pub const HEALTH_PATHS: [&str; 3] = ["/livez", "/readyz", "/health"];
/// The MCP routes. MCP sends reads by POST too, so the caller's role is checked per tool instead of per method.
pub const MCP_PATHS: [&str; 3] = ["/mcp", "/sse", "/message"];

/// Authenticates the request and attaches the caller's identity to it.
pub async fn check(
    State(((access, locality), meter)): State<((Access, Locality), Meter)>,
    mut request: Request,
    next: Next,
) -> Response {
    if is_open(&access, &locality, &request) {
        return next.run(request).await;
    }
    dify::adopt_key(&mut request);
    let known = match access.identify(request.headers()).await {
        Ok(known) => known,
        Err(denied) => return refuse(&access, request.uri(), request.headers(), &denied),
    };
    if known.is_anonymous()
        && let Err(stranger) = locality.check(&request)
    {
        return refuse_stranger(&request, &stranger);
    }
    let caller = request.extensions().get::<Caller>().cloned();
    let caller = caller
        .unwrap_or_else(Caller::anonymous_admin)
        .with_identity(known.identity.clone());
    let caller = caller.with_auth_method(known.proof.as_str());
    let directed = apply_owner_param(caller.clone(), &mut request);
    if let Some(note) = request.extensions().get::<AuditNote>() {
        note.record_caller(directed.as_ref().unwrap_or(&caller));
    }
    let directed = match directed {
        Ok(directed) => directed,
        Err(problem) => return render_problem(request.uri(), problem),
    };
    // The credential's owner counts, so that an admin can still act on an owner who is at the limit.
    let permit = match access
        .open_requests(&known)
        .map(|permits| permits.try_acquire(&caller.owner))
    {
        Some(None) => return too_many_requests(request.uri()),
        permit => permit.flatten(),
    };
    let response = authorize_and_run(&access, &meter, known, directed, request, next).await;
    match permit {
        Some(permit) => hold_until_sent(permit, response),
        None => response,
    }
}

/// Serves the console's files to strangers only if there is a credential with which they could sign in.
pub async fn check_console(
    State((access, locality)): State<(Access, Locality)>,
    request: Request,
    next: Next,
) -> Response {
    if !access.has_credentials()
        && let Err(stranger) = locality.check(&request)
    {
        return refuse_stranger(&request, &stranger);
    }
    next.run(request).await
}

/// Refuses a request without a valid key on a node that serves only local clients that way.
fn refuse_stranger(request: &Request, stranger: &Stranger) -> Response {
    tracing::debug!(reason = %stranger, "authentication failed");
    let usage = match dify::is_under_prefix(request.uri().path()) {
        true => "send it as `X-Api-Key: KEY` (in Dify, set CODE_EXECUTION_API_KEY)",
        false => "send it as `Authorization: Bearer KEY` (in the CLI, set MCP_V8_TOKEN)",
    };
    let detail = format!("a valid API key is required, because {stranger}");
    let problem = Problem::new(ErrorCode::Unauthorized, detail).hint(format!(
        "create one with `mcp-v8 key create NAME --role admin` on the server or in its container, with its \
         --directory-path if it has one (a --stateless server needs one for keys), and {usage}; \
         or an operator can {}",
        stranger.alternative()
    ));
    (
        [(header::WWW_AUTHENTICATE, "Bearer")],
        render_problem(request.uri(), problem),
    )
        .into_response()
}

/// Refuses a request over its owner's share, and closes the connection to free it for other owners.
fn too_many_requests(uri: &Uri) -> Response {
    let detail = "your owner has too many open requests and streams on this node";
    let problem = Problem::new(ErrorCode::QueueFull, detail)
        .hint("nothing ran: close some streams, or use another node");
    (
        [(header::CONNECTION, "close"), (header::RETRY_AFTER, "1")],
        render_problem(uri, problem),
    )
        .into_response()
}

/// Ties a permit to the response's body. Unlike other adapters, `map_err` preserves the body's length.
fn hold_until_sent(permit: FairPermit, response: Response) -> Response {
    response.map(|body| {
        axum::body::Body::new(body.map_err(move |error| {
            let _held = &permit;
            error
        }))
    })
}

/// Checks that the caller's role allows the method, then runs the handler. Event streams are tied to the credential.
async fn authorize_and_run(
    access: &Access,
    meter: &Meter,
    known: AuthenticatedCaller,
    caller: Caller,
    mut request: Request,
    next: Next,
) -> Response {
    let only_reads = matches!(*request.method(), Method::GET | Method::HEAD)
        || request.uri().path() == super::markdown::PATH;
    if !only_reads
        && !MCP_PATHS.contains(&request.uri().path())
        && let Err(forbidden) = caller.require(Role::User)
    {
        return Problem::from(forbidden).into_response();
    }
    request.extensions_mut().insert(caller);
    // As for open requests, the credential's owner counts.
    let owner = known.identity.owner.clone();
    request.extensions_mut().insert(known.clone());
    // Long polls end with their key. Other writes get their responses, so that the caller knows their outcomes.
    let may_poll = only_reads
        || request
            .extensions()
            .get::<MatchedPath>()
            .is_some_and(|route| route.as_str() == CLAIM_ROUTE);
    let uri = request.uri().clone();
    let request = request.map(|body| revocable_body::wrap(body, access, &known));
    let mut response = tokio::select! {
        biased;
        response = meter.serve(owner, request, next) => response,
        () = async { access.revoked(&known).await }, if may_poll => {
            return refuse(access, &uri, &HeaderMap::new(), &Denied::UnknownKey);
        }
    };
    // Handlers report an interrupted upload as an invalid or oversized body.
    if matches!(
        response.status(),
        StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE
    ) && access.is_revoked(&known).await
    {
        return refuse(access, &uri, &HeaderMap::new(), &Denied::UnknownKey);
    }
    if !is_stream(&response) {
        return response;
    }
    let on_expiry = response
        .extensions_mut()
        .remove()
        .unwrap_or(match only_reads {
            true => OnExpiry::Close,
            false => OnExpiry::Finish,
        });
    close_with_credential(access.clone(), known, on_expiry, response)
}

fn is_open(access: &Access, locality: &Locality, request: &Request) -> bool {
    let uri = request.uri();
    let path = uri.path();
    let is_health = HEALTH_PATHS.contains(&path) && uri.query().is_none_or(str::is_empty);
    is_health
        || path.starts_with(WELL_KNOWN)
        || (open_webui::PUBLIC_PATHS.contains(&path) && access.has_credentials())
        || (path == "/metrics"
            && access.metrics_are_open()
            && locality.check_public(request).is_ok())
}

/// Applies `?owner=`, which selects the owner that the request acts on, and removes it so that no handler sees it.
fn apply_owner_param(caller: Caller, request: &mut Request) -> Result<Caller, Problem> {
    let Some(owner) = super::input::take_parameter(request, "owner")? else {
        return Ok(caller);
    };
    // The query comes from a person in Open WebUI, and not from the holder of the key.
    if open_webui::is_under_prefix(request.uri().path()) {
        let detail = "`owner` is not allowed under /open-webui";
        return Err(Problem::invalid("owner", detail).hint("use a key of that owner"));
    }
    let owner: Owner = owner
        .parse()
        .map_err(|error: common::caller::MalformedOwner| {
            Problem::invalid("owner", error.to_string())
        })?;
    match caller.role {
        Role::Admin => Ok(caller.for_owner(owner)),
        _ if caller.owner == owner => Ok(caller),
        _ => Err(Forbidden::Owner.into()),
    }
}

/// Builds the response to a failed authentication. Why a credential is invalid is logged, but not sent to the client.
fn refuse(access: &Access, uri: &Uri, headers: &HeaderMap, denied: &Denied) -> Response {
    match denied.has_credentials() {
        true => tracing::info!(reason = %denied, "authentication failed"),
        // Network scanners constantly send requests without credentials, which would flood the log.
        false => tracing::debug!(reason = %denied, "authentication failed"),
    }
    let code = denied.code();
    if let (ErrorCode::Forbidden, Denied::Token(reason)) = (code, denied) {
        // No challenge: a client would sign in again, get the same claims, and hide this reason from its user.
        let problem = Problem::new(
            code,
            format!("the token is valid but grants no access: {reason}"),
        )
        .hint("ask the server's operator for access; signing in again does not help");
        return render_problem(uri, problem);
    }
    if code != ErrorCode::Unauthorized {
        let problem = Problem::new(code, "the token cannot be verified at the moment")
            .hint("retry the request shortly; see the server's log for details");
        return render_problem(uri, problem);
    }
    let detail =
        "authentication required: the key or token is missing, mistyped, expired or revoked";
    let problem = Problem::new(code, detail);
    let hint = match access.issuer() {
        _ if dify::is_under_prefix(uri.path()) => {
            "send `X-Api-Key: KEY` (in Dify, set CODE_EXECUTION_API_KEY); `mcp-v8 key create NAME` creates a key"
        }
        None => {
            "send `Authorization: Bearer KEY` (in the CLI, set MCP_V8_TOKEN); `mcp-v8 key create NAME` creates a key"
        }
        Some(_) => {
            "send `Authorization: Bearer TOKEN`; the WWW-Authenticate header points to the token issuer"
        }
    };
    let mut response = render_problem(uri, problem.hint(hint));
    let challenge = challenge(access, uri, headers, denied);
    response
        .headers_mut()
        .insert(header::WWW_AUTHENTICATE, challenge);
    response
}

/// The `WWW-Authenticate` header of a 401 (RFC 6750 and RFC 9728).
fn challenge(access: &Access, uri: &Uri, headers: &HeaderMap, denied: &Denied) -> HeaderValue {
    let mut parameters = Vec::new();
    if let Some(base) = access.issuer().and_then(|_| base_url(access, headers)) {
        // Clients require the metadata's `resource` to be a prefix of the URL that they called.
        let path = match uri.path() {
            "/sse" | "/message" => "",
            _ => "/mcp",
        };
        parameters.push(format!("resource_metadata=\"{base}{METADATA}{path}\""));
    }
    if !access.scopes().is_empty() {
        parameters.push(format!("scope=\"{}\"", access.scopes().join(" ")));
    }
    if denied.has_credentials() {
        parameters.push("error=\"invalid_token\"".to_owned());
    }
    let challenge = format!("Bearer {}", parameters.join(", "));
    HeaderValue::try_from(challenge.trim_end()).expect("URLs and scopes are printable")
}

/// Renders the problem as a JSON-RPC error on MCP routes, and as a problem document elsewhere.
pub(super) fn render_problem(uri: &Uri, problem: Problem) -> Response {
    match MCP_PATHS.contains(&uri.path()) {
        true => problem.into_json_rpc_response(),
        false => problem.into_response(),
    }
}

/// The URL at which the client reaches this server.
pub fn base_url(access: &Access, headers: &HeaderMap) -> Option<String> {
    let configured = access.public_url().map(str::to_owned);
    configured.or_else(|| public_url::from_headers(headers, access.serves_tls()))
}

/// Whether a response is an event stream, or another body that is sent bit by bit and so forbids buffering.
pub(super) fn is_stream(response: &Response) -> bool {
    let kind = response.headers().get(header::CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"))
        || response.headers().contains_key("x-accel-buffering")
}

/// Closes a streaming response when its key or token is revoked or, depending on `on_expiry`, expires.
fn close_with_credential(
    access: Access,
    known: AuthenticatedCaller,
    on_expiry: OnExpiry,
    response: Response,
) -> Response {
    response.map(|body| {
        let ended = async move { access.credential_ended(&known, on_expiry).await };
        axum::body::Body::from_stream(body.into_data_stream().take_until(Box::pin(ended)))
    })
}

/// OAuth protected resource metadata (RFC 9728), which names the token issuer for this server.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({
    "resource": "https://js.example.com/mcp",
    "authorization_servers": ["https://login.example.com"],
    "bearer_methods_supported": ["header"],
    "resource_name": "mcp-v8"
}))]
pub struct ResourceBody {
    /// The URL of the resource that tokens grant access to.
    resource: String,
    /// The issuers whose tokens this server accepts.
    authorization_servers: Vec<String>,
    /// The scopes that clients should request; absent without `--oauth-scopes`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    scopes_supported: Vec<String>,
    /// The supported ways to send a token.
    bearer_methods_supported: [&'static str; 1],
    /// The human-readable name of the resource.
    resource_name: &'static str,
}

/// Get the OAuth protected resource metadata.
///
/// Names the token issuer, as specified by RFC 9728. Available only if `--oauth-issuer` is set.
#[utoipa::path(
    get,
    path = "/.well-known/oauth-protected-resource",
    operation_id = "protectedResource",
    tag = "operations",
    responses((status = 200, description = "The resource metadata", body = ResourceBody), MetadataProblems)
)]
pub async fn metadata(
    Extension(access): Extension<Access>,
    headers: HeaderMap,
) -> Result<Json<ResourceBody>, Problem> {
    resource(&access, &headers, "")
}

/// Get the OAuth protected resource metadata for the MCP endpoint.
#[utoipa::path(
    get,
    path = "/.well-known/oauth-protected-resource/mcp",
    operation_id = "protectedResourceOfMcp",
    tag = "operations",
    responses((status = 200, description = "The resource metadata", body = ResourceBody), MetadataProblems)
)]
pub async fn metadata_of_mcp(
    Extension(access): Extension<Access>,
    headers: HeaderMap,
) -> Result<Json<ResourceBody>, Problem> {
    resource(&access, &headers, "/mcp")
}

fn resource(
    access: &Access,
    headers: &HeaderMap,
    path: &str,
) -> Result<Json<ResourceBody>, Problem> {
    let (Some(issuer), Some(base)) = (access.issuer(), base_url(access, headers)) else {
        let detail = "no OAuth issuer is configured for this server";
        return Err(Problem::new(ErrorCode::NotFound, detail));
    };
    Ok(Json(ResourceBody {
        resource: format!("{base}{path}"),
        authorization_servers: vec![issuer.to_owned()],
        scopes_supported: access.scopes().to_vec(),
        bearer_methods_supported: ["header"],
        resource_name: "mcp-v8",
    }))
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use common::caller::Identity;

    use super::*;

    fn apply_as(role: Role, uri: &str) -> Result<(Caller, String), Problem> {
        let mut request = Request::builder()
            .uri(uri)
            .body(Body::empty())
            .expect("a valid request");
        let caller = Caller::anonymous_admin().with_identity(Identity {
            owner: "eve".parse().expect("a name"),
            role,
            ..Identity::default()
        });
        let caller = apply_owner_param(caller, &mut request)?;
        Ok((caller, request.uri().to_string()))
    }

    #[test]
    fn owner_param_is_checked_and_stripped() {
        let (caller, uri) = apply_as(Role::Admin, "/x?a=1%262&owner=bob&b=").expect("allowed");
        assert_eq!((caller.owner.record(), &uri[..]), ("bob", "/x?a=1%262&b="));
        let (caller, uri) = apply_as(Role::Admin, "/x?owner=admin").expect("allowed");
        assert!(caller.owner.is_admin() && uri == "/x");
        let (caller, _) =
            apply_as(Role::User, "/x?owner=eve").expect("a user may name their own owner");
        assert_eq!(caller.owner.record(), "eve");
        for wrong in ["/x?owner=bob", "/x?owner=admin", "/x?owner=eve&owner=eve"] {
            assert!(apply_as(Role::User, wrong).is_err(), "{wrong}");
        }
        // A query without `owner` is not re-encoded.
        let (_, uri) = apply_as(Role::User, "/x?prefix=a+b&q=%2F").expect("allowed");
        assert_eq!(uri, "/x?prefix=a+b&q=%2F");
    }
}
