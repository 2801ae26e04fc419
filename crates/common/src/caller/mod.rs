//! The caller of a request. It is the first argument of every service method that reads or changes owned resources.

mod expected_session;
mod forbidden;
mod identity;
mod repeat;
mod request_id;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use base::names::{Name, Writer};
use opentelemetry::propagation::{Extractor, Injector, TextMapPropagator as _};
use opentelemetry_sdk::propagation::TraceContextPropagator;
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

pub use self::forbidden::Forbidden;
pub use self::identity::{Identity, MalformedOwner, Owner, Principal, Role};
pub use self::repeat::{InvalidRepeatHeader, RepeatHeader};
pub use self::request_id::RequestId;
use crate::byte_budget::HoldRef;
use crate::config::ClientAccess;

/// How long a request waits for the cluster, unless its caller sets another timeout.
const DEFAULT_CLUSTER_TIMEOUT: Duration = Duration::from_secs(10);
/// The headers that carry the caller's identity between nodes. Any client of the cluster port is trusted to set them.
const PRINCIPAL: HeaderName = HeaderName::from_static("mcp-v8-principal");
const OWNER: HeaderName = HeaderName::from_static("mcp-v8-owner");
const ROLE: HeaderName = HeaderName::from_static("mcp-v8-role");

/// Whose resources a listing includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope<'a> {
    /// The resources of all owners.
    All,
    /// The resources of one owner.
    One(&'a Owner),
}

/// The identity behind a request, with its request id and trace context. Cheap to clone.
#[derive(Clone)]
pub struct Caller {
    /// Who made the request.
    pub principal: Principal,
    /// The owner whose resources the request addresses.
    pub owner: Owner,
    /// The caller's role.
    pub role: Role,
    /// The authentication method, as `GET /api/me` reports it.
    pub proof: &'static str,
    /// Whether an admin specified the owner explicitly.
    has_explicit_owner: bool,
    /// The request's id.
    pub id: RequestId,
    /// What the request's `Idempotency-Repeat` header says.
    pub repeat: RepeatHeader,
    /// The access of a stdio client, which replaces the node's.
    pub access: Option<Arc<ClientAccess>>,
    /// The bytes that the front end holds for the request. A run shares them, instead of being counted again.
    pub request_bytes: HoldRef,
    trace: opentelemetry::Context,
    cluster_timeout: Duration,
    expected_session: Option<Arc<expected_session::ExpectedSession>>,
}

impl Caller {
    /// The caller of the node's own work and of local clients, with a new request id and no trace.
    pub fn anonymous_admin() -> Self {
        Self::new(None, opentelemetry::Context::new())
    }

    fn new(id: Option<RequestId>, trace: opentelemetry::Context) -> Self {
        let anonymous = Identity::default();
        Self {
            principal: anonymous.principal,
            owner: anonymous.owner,
            role: anonymous.role,
            proof: "anonymous",
            has_explicit_owner: false,
            id: id.unwrap_or_default(),
            repeat: RepeatHeader::Absent,
            access: None,
            request_bytes: HoldRef::default(),
            trace,
            cluster_timeout: DEFAULT_CLUSTER_TIMEOUT,
            expected_session: None,
        }
    }

    /// A caller for work that the cluster performs on a user's behalf. `id`, such as a task id, becomes the request id.
    pub fn on_behalf_of(principal: Principal, owner: Owner, id: &str) -> Self {
        let id = RequestId::parse(id.as_bytes());
        Self::new(id, opentelemetry::Context::new()).with_identity(Identity {
            principal,
            owner,
            role: Role::User,
        })
    }

    /// Sets the authenticated identity.
    pub fn with_identity(self, identity: Identity) -> Self {
        Self {
            principal: identity.principal,
            owner: identity.owner,
            role: identity.role,
            ..self
        }
    }

    /// Sets the access of a stdio client.
    pub fn with_access(self, access: Option<Arc<ClientAccess>>) -> Self {
        Self { access, ..self }
    }

    /// Sets the authentication method.
    pub fn with_auth_method(self, proof: &'static str) -> Self {
        Self { proof, ..self }
    }

    /// Directs the request at the resources of `owner`.
    pub fn for_owner(self, owner: Owner) -> Self {
        Self {
            owner,
            has_explicit_owner: true,
            ..self
        }
    }

    /// Checks that the caller has at least the role `needed`.
    ///
    /// # Errors
    /// [`Forbidden::Role`] if the caller's role is lower.
    pub fn require(&self, needed: Role) -> Result<(), Forbidden> {
        let role = self.role;
        match role >= needed {
            true => Ok(()),
            false => Err(Forbidden::Role { role, needed }),
        }
    }

    /// Whose resources a listing includes for this caller.
    pub fn scope(&self) -> Scope<'_> {
        match self.role == Role::Admin && self.owner.is_admin() && !self.has_explicit_owner {
            true => Scope::All,
            false => Scope::One(&self.owner),
        }
    }

    /// Whether the resources of `owner` are visible to this caller.
    pub fn can_see(&self, owner: &Owner) -> bool {
        self.role == Role::Admin || self.owner == *owner
    }

    /// Whether this caller's listings include resources of `owner`, given in its record form.
    pub fn lists(&self, owner: &str) -> bool {
        match self.scope() {
            Scope::All => true,
            Scope::One(own) => own.record() == owner,
        }
    }

    /// Qualifies a session or tag name with the owner's namespace, as the cluster stores it.
    pub fn name(&self, name: &str) -> Name {
        Name::new(self.owner.record(), name)
    }

    /// The principal and owner to record with this caller's writes.
    pub fn writer(&self) -> Writer<'_> {
        Writer {
            principal: &self.principal,
            owner: self.owner.record(),
        }
    }

    /// Creates a caller from the `X-Request-Id` and `traceparent` headers, and generates an id if there is none. Also
    /// works for gRPC metadata between nodes.
    pub fn of(headers: &HeaderMap) -> Self {
        let id = RequestId::of(headers);
        let trace = TraceContextPropagator::new().extract(&HeaderExtractor(headers));
        Self {
            repeat: RepeatHeader::of(headers),
            ..Self::new(id, trace)
        }
    }

    /// Reads the caller sent by another node or by a client with the cluster secret. The default identity is `admin`.
    pub fn of_peer(headers: &HeaderMap) -> Self {
        let text = |name| {
            let value: &HeaderValue = headers.get(name)?;
            str::from_utf8(value.as_bytes()).ok()
        };
        let role = text(ROLE).and_then(Role::from_text);
        let identity = role.map(|role| Identity {
            principal: Principal::of_record(text(PRINCIPAL).unwrap_or_default()),
            owner: Owner::of_record(text(OWNER).unwrap_or_default()),
            role,
        });
        Self::of(headers).with_identity(identity.unwrap_or_default())
    }

    /// Writes the caller's identity into the headers of a request to another node.
    pub fn write_peer_headers(&self, headers: &mut HeaderMap) {
        let pairs = [
            (PRINCIPAL, &*self.principal),
            (OWNER, self.owner.record()),
            (ROLE, self.role.as_str()),
        ];
        for (name, text) in pairs {
            // Names contain no control characters, so they are valid header values.
            if let Ok(value) = HeaderValue::from_bytes(text.as_bytes()) {
                headers.insert(name, value);
            }
        }
    }

    /// Returns the caller that the middleware attached to a request, or the default caller.
    pub fn of_request(request: &Parts) -> Self {
        request
            .extensions
            .get()
            .cloned()
            .unwrap_or_else(Self::anonymous_admin)
    }

    /// Sets how long the caller waits for the cluster.
    pub fn with_timeout(self, cluster_timeout: Duration) -> Self {
        Self {
            cluster_timeout,
            ..self
        }
    }

    /// Sets the trace context, so that work done elsewhere becomes a child of `span`.
    pub fn in_span(self, span: &Span) -> Self {
        let trace = span.context();
        Self { trace, ..self }
    }

    /// How long a call may wait for the cluster, in addition to any wait that the request asks for.
    pub fn cluster_timeout(&self) -> Duration {
        self.cluster_timeout
    }

    /// The deadline for a cluster call that starts now.
    pub fn deadline(&self) -> Instant {
        Instant::now() + self.cluster_timeout
    }

    /// Writes the current request id and trace context into the headers of an outgoing request.
    pub fn propagate_context(headers: &mut HeaderMap) {
        if let Some(id) = RequestId::current() {
            id.write_header(headers);
        }
        let trace = Span::current().context();
        TraceContextPropagator::new().inject_context(&trace, &mut HeaderInjector(headers));
    }

    /// Runs `work` in `span`, as part of the caller's trace and under its request id.
    pub async fn run_in_trace<T>(self, span: Span, work: impl Future<Output = T>) -> T {
        // This fails harmlessly if there is no collector or the span has already started.
        let _ = span.set_parent(self.trace);
        let work = tracing::Instrument::instrument(work, span);
        self.id.scope(work).await
    }
}

/// Lets handlers take the caller as an argument.
impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of_request(parts))
    }
}

struct HeaderExtractor<'a>(&'a HeaderMap);

impl Extractor for HeaderExtractor<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key)?.to_str().ok()
    }

    fn keys(&self) -> Vec<&str> {
        self.0.keys().map(HeaderName::as_str).collect()
    }
}

struct HeaderInjector<'a>(&'a mut HeaderMap);

impl Injector for HeaderInjector<'_> {
    fn set(&mut self, key: &str, value: String) {
        let key = HeaderName::from_bytes(key.as_bytes());
        if let (Ok(key), Ok(value)) = (key, HeaderValue::try_from(value)) {
            self.0.insert(key, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn propagates_request_id() {
        let mut headers = HeaderMap::new();
        headers.insert("x-request-id", HeaderValue::from_static("mine-2"));
        let caller = Caller::of(&headers);
        let mut metadata = HeaderMap::new();
        let propagated = caller.run_in_trace(Span::none(), async {
            Caller::propagate_context(&mut metadata)
        });
        propagated.await;
        assert_eq!(Caller::of(&metadata).id.to_string(), "mine-2");
        let mut empty = HeaderMap::new();
        Caller::propagate_context(&mut empty);
        assert!(empty.is_empty());
    }

    #[test]
    fn trusts_identity_headers_only_from_peers() {
        let asks = Caller::anonymous_admin().with_identity(Identity {
            principal: Principal::of_record("zoë"),
            owner: "team:données".parse().expect("a name"),
            role: Role::Viewer,
        });
        let mut metadata = HeaderMap::new();
        asks.write_peer_headers(&mut metadata);
        let propagated = Caller::of_peer(&metadata);
        assert_eq!(&*propagated.principal, "zoë");
        assert_eq!(
            (&propagated.owner, propagated.role),
            (&asks.owner, Role::Viewer)
        );
        assert!(Caller::of(&metadata).owner.is_admin());
        assert!(!propagated.can_see(&Owner::default()) && propagated.can_see(&asks.owner));
    }
}
