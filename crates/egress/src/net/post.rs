//! The node's own `POST` requests, for webhooks.

use axum::http::header::CONTENT_LENGTH;
use axum::http::{HeaderMap, Method, Request, StatusCode};
use bytes::Bytes;
use common::caller::Principal;
use url::Url;

use super::Net;
use super::pool::Key;
use super::request::OutgoingRequest;
use super::upload::Upload;
use crate::policy::Policy;
use crate::{Failure, FailureCode, TaskLease};

impl Net {
    /// Sends a `POST` for the node itself and returns the response's status. It uses the same proxies and root
    /// certificates as scripts. It inserts no secrets, because the body may contain a script's text.
    ///
    /// # Errors
    /// The policy denies the URL or requires approval for it, or the request fails.
    pub async fn post(
        &self,
        policy: &Policy,
        url: &Url,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<StatusCode, Failure> {
        let mut outgoing = OutgoingRequest::to(Method::POST, url.as_str(), Vec::new())?;
        outgoing.headers.extend(headers);
        outgoing.headers.insert(CONTENT_LENGTH, body.len().into());
        let target = outgoing.target()?;
        self.check_request_alias(policy, &outgoing, "POST").await?;
        let key = Key {
            principal: Principal::default(),
            permit: policy.permit(&outgoing.to, "POST", url.path())?,
            to: outgoing.to,
            certificate_rules: outgoing.certificate_rules,
        };
        if policy.needs_approval(&key.to, "POST", url.path(), &outgoing.headers) {
            let message = "a webhook cannot use a URL that has an approval rule";
            return Err(Failure::new(FailureCode::ApprovalRequired, message));
        }
        let mut request = Request::new(Upload::Whole(body));
        *request.method_mut() = Method::POST;
        *request.headers_mut() = outgoing.headers;
        let connection = self.connect(&key).await?;
        let (response, _) = self
            .send(
                &key,
                connection,
                false,
                request,
                &target,
                &TaskLease::default(),
            )
            .await?;
        Ok(response.status())
    }
}
