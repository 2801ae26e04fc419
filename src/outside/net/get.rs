use axum::http::header::{ACCEPT_ENCODING, LOCATION};
use axum::http::{HeaderMap, HeaderValue, Method, Request, StatusCode};
use tokio::io::AsyncReadExt as _;
use url::Url;

use super::decode::decoded;
use super::download::received;
use super::pool::Key;
use super::request::Outgoing;
use super::upload::Upload;
use super::{Net, fault};
use crate::caller::Principal;
use crate::outside::policy::Policy;
use crate::outside::{Failure, FailureCode};

/// What a host has answered to the node itself.
pub enum Got {
    /// All of it, with its codings undone.
    Body(Vec<u8>),
    /// It has more bytes than were wanted.
    TooLarge,
    /// It is to be had there.
    Moved(Url),
    /// Any other answer.
    Refused(StatusCode),
}

impl Net {
    /// A `GET` of the node's own, by the proxies and authorities of code's calls, and with none of code's secrets.
    ///
    /// # Errors
    /// The policy does not allow it, or there is no answer that is whole.
    pub async fn get(
        &self,
        policy: &Policy,
        url: &Url,
        headers: HeaderMap,
        bytes_max: u64,
    ) -> Result<Got, Failure> {
        let outgoing = Outgoing::to(Method::GET, url.as_str(), Vec::new())?;
        let target = outgoing.target()?;
        let key = Key {
            principal: Principal::default(),
            permit: policy.permit(&outgoing.to, "GET", url.path())?,
            to: outgoing.to,
        };
        let mut request = Request::new(Upload::default());
        *request.headers_mut() = outgoing.headers;
        request
            .headers_mut()
            .insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
        request.headers_mut().extend(headers);
        let (connection, is_old) = match self.0.pool.take(&key) {
            Some(connection) => (connection, true),
            None => (self.connect(&key).await?, false),
        };
        let sent = self.send(&key, connection, is_old, request, &target);
        let (answer, mut connection) = sent.await?;
        let (head, body) = answer.into_parts();
        if head.status != StatusCode::OK {
            let location = head
                .headers
                .get(LOCATION)
                .filter(|_| head.status.is_redirection());
            let location = location.and_then(|it| url.join(it.to_str().ok()?).ok());
            return Ok(location.map_or(Got::Refused(head.status), Got::Moved));
        }
        let mut bytes = Vec::new();
        let mut body = decoded(&head.headers, received(body)).take(bytes_max + 1);
        let read = connection.during(body.read_to_end(&mut bytes)).await;
        read.map_err(|error| match fault::within(&error) {
            Some(error) => fault::of_body(error),
            None => Failure::new(
                FailureCode::ProtocolError,
                format!("the answer can't be decoded: {error}"),
            ),
        })?;
        if bytes.len() as u64 > bytes_max {
            return Ok(Got::TooLarge);
        }
        self.0.pool.keep(&key, connection);
        Ok(Got::Body(bytes))
    }
}
