//! Adds the OAuth access token to a request, and replaces a token that the server rejects.

use std::sync::Arc;

use bytes::Bytes;
use common::config::HttpServer;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use hyper::{HeaderMap, Method, Response, StatusCode};
use rmcp::model::RequestId;

use super::{Endpoint, Headers, HttpFailure};
use crate::oauth::{AccessToken, Authorizer};
use crate::outgoing::OutgoingCall;
use crate::server::Server;

impl Endpoint {
    /// Sends a request, and sends it once more if a 401 shows that it was stopped by an outdated token.
    pub(super) async fn send(
        &self,
        method: Method,
        session_id: Option<&str>,
        protocol_headers: Headers,
        body: Bytes,
        call: Option<(&OutgoingCall, &RequestId)>,
    ) -> Result<Response<Incoming>, HttpFailure> {
        let (call, call_id) = call.unzip();
        let mut headers = self.headers(session_id, protocol_headers)?;
        let Some(authorizer) = Authorizer::of(&self.server) else {
            return self.send_once(&method, &headers, &body, call).await;
        };
        let token = Box::pin(authorizer.token()).await?;
        set_token(&mut headers, token.as_ref());
        let response = self.send_once(&method, &headers, &body, call).await?;
        if response.status() != StatusCode::UNAUTHORIZED || method == Method::DELETE {
            return Ok(response);
        }
        let (refusal, _) = Box::pin(self.refusal(response, call_id)).await;
        if call.is_some() && refusal.is_reply {
            return Err(HttpFailure::Status(refusal));
        }
        let Some(token) = Box::pin(authorizer.renew(token)).await? else {
            return Err(HttpFailure::Status(refusal));
        };
        set_token(&mut headers, Some(&token));
        let response = self.send_once(&method, &headers, &body, call).await?;
        if response.status() == StatusCode::UNAUTHORIZED {
            authorizer.record_rejection(token);
        }
        Ok(response)
    }

    /// The server's `WWW-Authenticate` header for a request without a token. Some servers allow `initialize` to all.
    pub async fn challenge(server: &Arc<Server>, settings: &HttpServer) -> Option<String> {
        let endpoint = Self::new(server, settings).await.ok()?;
        let headers = endpoint.headers(None, Headers::new()).ok()?;
        let body = Bytes::from_static(br#"{"jsonrpc":"2.0","id":0,"method":"tools/list"}"#);
        let response = endpoint
            .send_once(&Method::POST, &headers, &body, None)
            .await
            .ok()?;
        Some(
            response
                .headers()
                .get(WWW_AUTHENTICATE)?
                .to_str()
                .ok()?
                .to_owned(),
        )
    }
}

fn set_token(headers: &mut HeaderMap, token: Option<&AccessToken>) {
    if let Some(value) = token.and_then(AccessToken::header) {
        headers.insert(AUTHORIZATION, value);
    }
}
