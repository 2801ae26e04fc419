//! The `fetch` operation: one HTTP request, from the policy check to the end of the response body.

use std::borrow::Cow;

use axum::http::header::CONTENT_LENGTH;
use axum::http::{HeaderValue, Method, Request, Response, StatusCode, Version, response};
use common::config::OnUnknown;
use hyper::body::Incoming;
use hyper::ext::ReasonPhrase;
use serde::Serialize;

use super::connection::{Connection, Target};
use super::decode::{checksums_of_encoded_body, decoded};
use super::download::{Download, ReplySender, body_reader};
use super::pool::{ConnectRole, Key};
use super::request::OutgoingRequest;
use super::upload::{Upload, UploadFeed};
use super::{Net, at_host, fault};
use crate::policy::Permit;
use crate::secrets::Redactor;
use crate::{CallContext, CallInput, CallLogEntry, Exchange, Failure, FailureCode, TaskLease};

/// A response head, in the JSON form that the worker parses.
#[derive(Serialize)]
struct Head<'a> {
    status: u16,
    reason: Cow<'a, str>,
    headers: Vec<(&'a str, String)>,
    has_body: bool,
    /// The body keeps its content coding.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_encoded: bool,
}

impl Net {
    /// Performs one HTTP request without following redirects. Returns when the call is finished; dropping the future
    /// aborts the call.
    pub async fn fetch(
        &self,
        call_context: &CallContext,
        request: &str,
        exchange: Exchange,
        step: &CallLogEntry,
    ) {
        let Exchange { from_code, to_run } = exchange;
        let mut reply = ReplySender::new(to_run);
        let done = match OutgoingRequest::read(request) {
            Ok(outgoing) => {
                step.set_target(outgoing.method.as_str(), &outgoing.host);
                let host = outgoing.host.clone();
                let made = self.perform_fetch(call_context, outgoing, from_code, &mut reply, step);
                made.await.map_err(|failure| at_host(failure, &host))
            }
            Err(failure) => Err(failure),
        };
        if let Err(failure) = done {
            reply.fail(failure).await;
        }
    }

    async fn perform_fetch(
        &self,
        call_context: &CallContext,
        mut outgoing: OutgoingRequest,
        from_code: CallInput,
        reply: &mut ReplySender,
        step: &CallLogEntry,
    ) -> Result<(), Failure> {
        let redirects_max = self.0.redirects_max;
        if outgoing.hop > redirects_max {
            let message = format!(
                "the request was redirected more than {redirects_max} times; raise --net-redirects-max"
            );
            return Err(Failure::new(FailureCode::RedirectsLimit, message));
        }
        let permit = call_context.policy.permit(
            &outgoing.to,
            outgoing.method.as_str(),
            outgoing.url.path(),
        )?;
        let effects = call_context.policy.effects(
            &outgoing.to,
            outgoing.method.as_str(),
            outgoing.url.path(),
        );
        let needs_approval = call_context.policy.needs_approval(
            &outgoing.to,
            outgoing.method.as_str(),
            outgoing.url.path(),
            &outgoing.headers,
        );
        step.set_rule(&permit.rule);
        self.check_request_alias(&call_context.policy, &outgoing, outgoing.method.as_str())
            .await?;
        let put_back = self.0.secrets.redactor(&outgoing.to);
        let (upload, feed) = self.fill(&mut outgoing, &permit, from_code)?;
        let target = outgoing.target()?;
        let mut request = Request::new(upload);
        *request.method_mut() = outgoing.method.clone();
        *request.headers_mut() = std::mem::take(&mut outgoing.headers);

        let call = async {
            let key = Key {
                principal: call_context.principal.clone(),
                permit,
                to: outgoing.to.clone(),
                certificate_rules: outgoing.certificate_rules.clone(),
            };
            // An idempotent request on a pooled connection may be sent twice, which an approval or a rule can forbid.
            let unknown = effects.as_ref().and_then(|effects| effects.unknown);
            let forbids_repeat = outgoing.method.is_idempotent()
                && matches!(unknown, Some(OnUnknown::Ask | OnUnknown::Reject));
            let waiting = if needs_approval || forbids_repeat {
                None
            } else {
                self.0.pool.take(&key)
            };
            let is_old = waiting.is_some();
            let connection = match waiting {
                Some(connection) => connection,
                None => self.connect(&key).await?,
            };
            if needs_approval {
                call_context.before_side_effect(step).await?;
            } else if effects.is_some() {
                call_context
                    .before_send(outgoing.method.as_str(), step)
                    .await?;
            }
            let sent = self.send(
                &key,
                connection,
                is_old,
                request,
                &target,
                &call_context.lease,
            );
            let (answer, mut connection) = sent.await?;
            step.answered(answer.status().as_u16());
            let answered = answer_with(answer, &outgoing, put_back, reply);
            connection.drive_while(answered).await;
            self.0.pool.release(&key, connection);
            Ok(())
        };
        match feed {
            None => call.await,
            Some(feed) => tokio::select! {
                failure = feed.run() => Err(failure),
                done = call => done,
            },
        }
    }

    /// Substitutes secrets into the request. The body comes first because a signature covers it.
    fn fill(
        &self,
        outgoing: &mut OutgoingRequest,
        permit: &Permit,
        mut from_code: CallInput,
    ) -> Result<(Upload, Option<UploadFeed>), Failure> {
        let secrets = &self.0.secrets;
        let mut fill = secrets.fill_body(&outgoing.to, permit, &outgoing.headers);
        let whole = from_code.take_whole().transpose()?;
        let whole = whole.map(|whole| match &mut fill {
            Some(fill) => fill.part(whole, true),
            None => whole,
        });
        let length = match &whole {
            // Hosts expect `Content-Length: 0` for methods that usually have a body.
            Some(whole) => (!whole.is_empty() || has_usually_body(&outgoing.method))
                .then_some(whole.len() as u64),
            None => outgoing.length.filter(|_| fill.is_none()),
        };
        if let Some(length) = length {
            let length = HeaderValue::from(length);
            outgoing.headers.insert(CONTENT_LENGTH, length);
        }
        secrets.fill(
            &outgoing.to,
            permit,
            outgoing.method.as_str(),
            &mut outgoing.url,
            &mut outgoing.headers,
            whole.as_deref(),
        )?;
        Ok(match whole {
            Some(whole) => (Upload::Whole(whole), None),
            None => {
                let (upload, feed) = Upload::pieces(from_code, fill, length);
                (upload, Some(feed))
            }
        })
    }

    /// Sends the request, and retries on a new connection if a pooled one turns out to be closed.
    pub(super) async fn send(
        &self,
        key: &Key,
        mut connection: Connection,
        is_old: bool,
        request: Request<Upload>,
        target: &Target,
        lease: &TaskLease,
    ) -> Result<(Response<Incoming>, Connection), Failure> {
        let failed = |error| fault::of_http(&error, self.0.connector.header_bytes_max);
        let spare = is_old.then(|| clone_for_retry(&request)).flatten();
        let mut error = match connection.send(request, target).await {
            Ok(answer) => return Ok((answer, connection)),
            Err(error) => error,
        };
        // The host may have just closed the pooled connection. Retry if nothing was sent or the request is idempotent.
        let spare = spare.filter(|_| fault::is_lost(error.error()));
        let left = error.take_message().filter(|_| is_old).or(spare);
        let Some(request) = left else {
            return Err(failed(error.into_error()));
        };
        let mut connection = self.connect(key).await?;
        lease.held().await;
        match connection.send(request, target).await {
            Ok(answer) => Ok((answer, connection)),
            Err(error) => Err(failed(error.into_error())),
        }
    }

    pub(super) async fn connect(&self, key: &Key) -> Result<Connection, Failure> {
        let pool = &self.0.pool;
        let mut first = None;
        // Only one of several concurrent requests connects. If the host speaks HTTP/2, the others share the connection.
        while key.to.is_secure && first.is_none() {
            match pool.connect_role(key) {
                ConnectRole::First(sender) => first = Some(sender),
                ConnectRole::Later(mut first) => {
                    let _ = first.changed().await;
                    if let Some(connection) = pool.take(key) {
                        return Ok(connection);
                    }
                    // If the first attempt failed, the waiting requests connect independently rather than queue again.
                    if !*first.borrow() {
                        break;
                    }
                }
                ConnectRole::Free => break,
            }
        }
        let connection = self.0.connector.open(key).await?;
        pool.opened(key, &connection);
        if let Some(first) = first {
            first.send_replace(true);
        }
        Ok(connection)
    }
}

async fn answer_with(
    answer: Response<Incoming>,
    request: &OutgoingRequest,
    put_back: Option<Redactor>,
    reply: &mut ReplySender,
) {
    let (mut parts, body) = answer.into_parts();
    let has_body = request.method != Method::HEAD && !is_bodiless(parts.status);
    let mut is_encoded = false;
    if request.may_verify_checksum {
        for checksum in checksums_of_encoded_body(&parts.headers) {
            // An encoded body would hide a secret from the redactor, so the checksum has to go instead.
            if put_back.is_some() {
                parts.headers.remove(checksum);
            } else {
                is_encoded = true;
            }
        }
    }
    let head = Head {
        is_encoded,
        ..head(&parts, has_body, put_back.as_ref())
    };
    if !has_body {
        reply.answer(&head, None);
        return;
    }
    let body = body_reader(body);
    let body = if is_encoded {
        Box::new(body)
    } else {
        decoded(&parts.headers, body)
    };
    let mut download = Download::new(body, put_back, &request.host);
    let first = download.first_chunk().await;
    let first = first.as_ref().map(|(bytes, end)| (&bytes[..], end.clone()));
    if reply.answer(&head, first) {
        download.run(reply).await;
    }
}

fn head<'a>(parts: &'a response::Parts, has_body: bool, put_back: Option<&Redactor>) -> Head<'a> {
    let text = |bytes: &[u8]| {
        let changed = put_back.map(|put_back| put_back.header(bytes));
        // Decode as Latin-1: one character per byte.
        let bytes = changed.as_deref().unwrap_or(bytes);
        bytes.iter().copied().map(char::from).collect::<String>()
    };
    let reason = match parts.extensions.get::<ReasonPhrase>() {
        Some(reason) => Cow::Owned(text(reason.as_bytes())),
        // HTTP/2 has no reason phrase.
        None if parts.version == Version::HTTP_2 => Cow::Borrowed(""),
        None => Cow::Borrowed(parts.status.canonical_reason().unwrap_or_default()),
    };
    let headers = parts.headers.iter();
    Head {
        status: parts.status.as_u16(),
        reason,
        headers: headers
            .map(|(name, value)| (name.as_str(), text(value.as_bytes())))
            .collect(),
        has_body,
        is_encoded: false,
    }
}

fn is_bodiless(status: StatusCode) -> bool {
    matches!(status.as_u16(), 101 | 103 | 204 | 205 | 304)
}

fn has_usually_body(method: &Method) -> bool {
    matches!(*method, Method::POST | Method::PUT | Method::PATCH)
}

/// Clones a request for a retry, if its method is idempotent and its body is not streamed.
fn clone_for_retry(request: &Request<Upload>) -> Option<Request<Upload>> {
    let method = request.method();
    if !method.is_idempotent() {
        return None;
    }
    let mut again = Request::new(request.body().try_clone()?);
    again.method_mut().clone_from(method);
    again.headers_mut().clone_from(request.headers());
    Some(again)
}
