//! Middleware for the cluster port that authenticates each request and checks that it is addressed to this node.

use std::future::{Ready, ready};
use std::pin::Pin;
use std::task::{Context, Poll};

use base::credentials::ClusterSecret;
use base::ids::ClusterId;
use futures::future::Either;
use http::{HeaderMap, HeaderValue, Request, Response};
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, Service};

use super::identity::Identity;
use super::refusal::Refusal;
use super::watermarks::LogWatermarks;
use crate::proto::{peer_server, raft_server};

/// The header with the sender's cluster id.
pub(super) const CLUSTER: &str = "mcp-v8-cluster";
/// The header with the sender's Raft id.
pub(super) const FROM: &str = "mcp-v8-from";
/// The header with the recipient's Raft id.
pub(super) const TO: &str = "mcp-v8-to";
/// The header with the highest committed index that the sender knows the recipient to have stored.
pub(super) const WATERMARK: &str = "mcp-v8-seen";
/// The header that requests a [`WATERMARK`] header in the response.
pub(super) const WANTS_WATERMARK: &str = "mcp-v8-asks";
/// The header with the token derived from the cluster secret.
pub(super) const TOKEN: &str = "mcp-v8-token";

/// Methods that nodes may call before they are members.
const OPEN_METHODS: [&str; 3] = ["Identify", "Adopt", "Join"];

/// Checks token, cluster and target of each request by its headers, before its body is read.
#[derive(Clone)]
pub struct Gate {
    secret: Option<ClusterSecret>,
    identity: Identity,
    seen: Option<LogWatermarks>,
}

/// The calling node, added as an extension to every request that passes the gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The caller's Raft id. `None` for operators, external clients and nodes that are not members yet.
    pub node: Option<u64>,
}

/// The headers that a method requires in addition to the token.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// None, because the method is used for discovery and joining.
    Open,
    /// Cluster, sender and recipient, because only members call the method.
    Members,
    /// None, but any header that is present must be correct.
    Any,
}

impl Gate {
    /// Creates the gate for the cluster port.
    pub fn new(secret: Option<ClusterSecret>, identity: Identity) -> Self {
        Self {
            secret,
            identity,
            seen: None,
        }
    }

    /// Enables the exchange of log watermarks, which detects an old copy of a data directory.
    #[must_use]
    pub(super) fn with_watermarks(mut self, seen: &LogWatermarks) -> Self {
        self.seen = Some(seen.clone());
        self
    }

    /// Returns the gate for the Unix socket. Anyone who can open the socket is an operator and needs no token.
    #[must_use]
    pub fn without_token(&self) -> Self {
        Self {
            secret: None,
            ..self.clone()
        }
    }

    fn check(&self, path: &str, headers: &HeaderMap) -> Result<Caller, Refusal> {
        if let Some(secret) = &self.secret {
            let token = headers.get(TOKEN).ok_or(Refusal::NoToken)?;
            if !secret.accepts(token) {
                return Err(Refusal::WrongToken);
            }
        } else if is_forwarded(headers) {
            // A port without a secret relies on who can connect, and a proxy connects for anyone.
            return Err(Refusal::Forwarded);
        }
        let rule = rule(path);
        if rule == Rule::Open {
            return Ok(Caller { node: None });
        }
        let cluster: Option<ClusterId> = read(headers, CLUSTER)?;
        let from: Option<u64> = read(headers, FROM)?;
        let to: Option<u64> = read(headers, TO)?;
        if rule == Rule::Members {
            for (header, missing) in [
                (CLUSTER, cluster.is_none()),
                (FROM, from.is_none()),
                (TO, to.is_none()),
            ] {
                if missing {
                    return Err(Refusal::NoHeader { header });
                }
            }
        }
        let here = self.identity.get();
        if here.is_none() && (cluster.is_some() || to.is_some()) {
            return Err(Refusal::NoMember);
        }
        if let (Some((here, _)), Some(meant)) = (here, cluster)
            && here != meant
        {
            return Err(Refusal::WrongCluster { here, meant });
        }
        if let (Some((_, here)), Some(meant)) = (here, to)
            && here != meant
        {
            return Err(Refusal::WrongNode { here, meant });
        }
        if let (Some(seen), Some(from)) = (&self.seen, from)
            && let Some(had) = read(headers, WATERMARK)?
            && seen.check_own_log(from, had).is_some()
        {
            return Err(Refusal::OldCopy);
        }
        Ok(Caller { node: from })
    }
}

/// Whether a proxy has marked a request as another client's. `X-Forwarded-Prefix` describes only the path.
pub fn is_forwarded(headers: &HeaderMap) -> bool {
    headers.keys().any(|name| match name.as_str() {
        "forwarded"
        | "via"
        | "x-forwarded"
        | "x-real-ip"
        | "x-client-ip"
        | "true-client-ip"
        | "cf-connecting-ip"
        | "x-original-forwarded-for"
        | "x-envoy-external-address" => true,
        "x-forwarded-prefix" => false,
        name => name.starts_with("x-forwarded-"),
    })
}

fn rule(path: &str) -> Rule {
    let mut parts = path.trim_start_matches('/').splitn(2, '/');
    let (service, method) = (parts.next(), parts.next());
    match (service, method) {
        (Some(raft_server::SERVICE_NAME), _) => Rule::Members,
        (Some(peer_server::SERVICE_NAME), Some(method)) if OPEN_METHODS.contains(&method) => {
            Rule::Open
        }
        (Some(peer_server::SERVICE_NAME), _) => Rule::Members,
        _ => Rule::Any,
    }
}

pub(super) fn read<T: std::str::FromStr>(
    headers: &HeaderMap,
    header: &'static str,
) -> Result<Option<T>, Refusal> {
    let Some(value) = headers.get(header) else {
        return Ok(None);
    };
    value
        .to_str()
        .ok()
        .and_then(|text| text.parse().ok())
        .map(Some)
        .ok_or(Refusal::NoHeader { header })
}

impl<S> Layer<S> for Gate {
    type Service = GatedService<S>;

    fn layer(&self, inner: S) -> GatedService<S> {
        GatedService {
            gate: self.clone(),
            inner,
        }
    }
}

/// A service behind the [`Gate`].
#[derive(Clone)]
pub struct GatedService<S> {
    gate: Gate,
    inner: S,
}

type Answer<E> = Result<Response<Body>, E>;
type BoxedResponseFuture<E> = Pin<Box<dyn Future<Output = Answer<E>> + Send>>;

impl<S> Service<Request<Body>> for GatedService<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
    S::Error: 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<Ready<Answer<S::Error>>, Either<S::Future, BoxedResponseFuture<S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        match self.gate.check(request.uri().path(), request.headers()) {
            Ok(caller) => {
                let asks = request.headers().contains_key(WANTS_WATERMARK);
                request.extensions_mut().insert(caller);
                let answer = self.inner.call(request);
                let (Some(seen), Some(node), true) = (&self.gate.seen, caller.node, asks) else {
                    return Either::Right(Either::Left(answer));
                };
                let known = HeaderValue::from(seen.of(node));
                Either::Right(Either::Right(Box::pin(async move {
                    let mut answer = answer.await?;
                    answer.headers_mut().insert(WATERMARK, known);
                    Ok(answer)
                })))
            }
            Err(refusal) => {
                tracing::debug!(%refusal, path = request.uri().path(), "request refused");
                Either::Left(ready(Ok(Status::from(&refusal).into_http())))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    const SECRET: &str = "a secret for the tests";

    fn gate(member: Option<(ClusterId, u64)>) -> Gate {
        let identity = Identity::new("here".parse().unwrap());
        if let Some((cluster_id, node)) = member {
            identity.set(cluster_id, node);
        }
        Gate::new(SECRET.parse().ok(), identity)
    }

    fn headers(pairs: &[(&'static str, String)]) -> HeaderMap {
        let secret: ClusterSecret = SECRET.parse().unwrap();
        let mut headers = HeaderMap::new();
        headers.insert(TOKEN, secret.token());
        for (name, value) in pairs {
            headers.insert(*name, HeaderValue::try_from(value).unwrap());
        }
        headers
    }

    #[test]
    fn members_name_cluster_sender_and_target() {
        let cluster = ClusterId::random();
        let foreign = ClusterId::random();
        let gate = gate(Some((cluster, 2)));
        let path = "/mcp_v8.v1.Raft/Vote";
        let all = |cluster: ClusterId, to: &str| {
            headers(&[
                (CLUSTER, cluster.to_string()),
                (FROM, "1".into()),
                (TO, to.into()),
            ])
        };
        assert_eq!(
            gate.check(path, &all(cluster, "2")),
            Ok(Caller { node: Some(1) })
        );
        assert_eq!(
            gate.check(path, &all(foreign, "2")),
            Err(Refusal::WrongCluster {
                here: cluster,
                meant: foreign
            })
        );
        assert_eq!(
            gate.check(path, &all(cluster, "3")),
            Err(Refusal::WrongNode { here: 2, meant: 3 })
        );
        assert_eq!(
            gate.check(path, &all(cluster, "two")),
            Err(Refusal::NoHeader { header: TO })
        );
        for path in [
            path,
            "/mcp_v8.v1.Peer/Propose",
            "/mcp_v8.v1.Peer/",
            "/mcp_v8.v1.Peer",
        ] {
            assert_eq!(
                gate.check(path, &headers(&[])),
                Err(Refusal::NoHeader { header: CLUSTER }),
                "{path}"
            );
        }
    }

    #[test]
    fn non_members_may_call_open_methods() {
        let stranger = headers(&[(CLUSTER, ClusterId::random().to_string())]);
        let gate = gate(None);
        for method in OPEN_METHODS {
            let path = format!("/mcp_v8.v1.Peer/{method}");
            assert_eq!(gate.check(&path, &stranger), Ok(Caller { node: None }));
            assert_eq!(
                gate.check(&path, &HeaderMap::new()),
                Err(Refusal::NoToken),
                "{path}"
            );
        }
        assert_eq!(
            gate.check("/mcp_v8.v1.Tags/Put", &stranger),
            Err(Refusal::NoMember)
        );
    }

    #[test]
    fn clients_need_token_except_on_unix_socket() {
        let gate = gate(Some((ClusterId::random(), 1)));
        let path = "/mcp_v8.v1.Tags/Put";
        assert_eq!(gate.check(path, &headers(&[])), Ok(Caller { node: None }));
        let mut wrong = HeaderMap::new();
        wrong.insert(TOKEN, HeaderValue::from_static("guess"));
        assert_eq!(gate.check(path, &wrong), Err(Refusal::WrongToken));
        assert_eq!(
            gate.without_token().check(path, &HeaderMap::new()),
            Ok(Caller { node: None })
        );
    }
}
