//! One HTTP exchange with a provider: sends the request and feeds the response's events to a decoder.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use common::net::http_client::{HttpClient, read_body};
use common::util::error_chain::error_chain;
use common::util::json_text;
use futures::{Stream, StreamExt as _, stream};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::header::{ACCEPT, CONTENT_TYPE, USER_AGENT};
use hyper::{Request, Response};
use serde_json::Value;
use sse_stream::SseStream;
use tokio::time::timeout;

use crate::protocol::{Decoder, Progress, Size};
use crate::surrogates::SurrogateJoiner;
use crate::{Model, ModelError, OnDelta, failure};

/// Maximum size of a stream. Each token has an event of its own, so this is far more than the reply's size.
const STREAM_BYTES_MAX: usize = 64 << 20;
const ERROR_BYTES_MAX: usize = 256 << 10;
const EVENT_STREAM: &str = "text/event-stream";

/// Sends requests to providers. Their addresses come from the operator, so network rules do not apply.
pub(crate) struct Transport {
    pub http: HttpClient,
    pub silence_max: Duration,
}

impl Transport {
    /// Sends `body`, and returns when the decoder has seen the last event or the stream has ended.
    pub async fn exchange(
        &self,
        model: &Model,
        body: Bytes,
        decoder: &mut dyn Decoder,
        on_delta: &mut OnDelta<'_>,
    ) -> Result<(), ModelError> {
        let response = Box::pin(self.send(model, body)).await?;
        let chunks = chunks(response.into_body(), self.silence_max);
        let mut events = pin!(SseStream::from_bytes_stream(chunks));
        let mut joiner = SurrogateJoiner::default();
        let mut unmeasured = Size::default();
        while let Some(event) = events.next().await {
            let event = event.map_err(stream_error)?;
            let data = match event.data {
                Some(data) if data == "[DONE]" => {
                    decoder.done();
                    break;
                }
                Some(data) if !data.is_empty() && event.event.as_deref() != Some("ping") => data,
                _ => continue,
            };
            unmeasured.admit(&data, decoder)?;
            for data in joiner.push(data).into_iter().flatten() {
                if feed(model, &data, decoder, on_delta)? == Progress::Finished {
                    return Size::check_retained(decoder);
                }
            }
        }
        if let Some(data) = joiner.finish() {
            feed(model, &data, decoder, on_delta)?;
        }
        Size::check_retained(decoder)
    }

    async fn send(&self, model: &Model, body: Bytes) -> Result<Response<Incoming>, ModelError> {
        let provider = &model.provider;
        let url = provider.protocol.url(provider.base_url()?, model.id());
        let mut request = Request::post(url.as_str())
            .header(CONTENT_TYPE, "application/json")
            .header(ACCEPT, EVENT_STREAM)
            .header(USER_AGENT, concat!("mcp-v8/", env!("CARGO_PKG_VERSION")));
        for (name, value) in provider.protocol.headers() {
            request = request.header(*name, *value);
        }
        if let Some((name, value)) = provider.key_header()? {
            request = request.header(name, value);
        }
        let mut request = request
            .body(body.into())
            .map_err(|error| ModelError::connection(error.to_string()))?;
        request.headers_mut().extend(provider.headers()?.clone());
        let origin = url.origin().ascii_serialization();
        let response = timeout(self.silence_max, self.http.send(request))
            .await
            .map_err(|_| silent(self.silence_max))?
            .map_err(|error| ModelError::connection(format!("{origin}: {error}")))?;

        let status = response.status();
        if !status.is_success() {
            let headers = response.headers().clone();
            // The status is meaningful even if the body cannot be read.
            let body = timeout(self.silence_max, read_body(response, ERROR_BYTES_MAX)).await;
            let body = body.ok().and_then(Result::ok).unwrap_or_default();
            return Err(failure::from_response(
                model,
                status.as_u16(),
                &headers,
                &body,
            ));
        }
        let content_type = response.headers().get(CONTENT_TYPE);
        if content_type.is_some_and(|it| !it.as_bytes().starts_with(EVENT_STREAM.as_bytes())) {
            return Err(ModelError::invalid_response(format!(
                "{origin} did not answer with an event stream; check the base URL"
            )));
        }
        Ok(response)
    }
}

/// The body's non-empty chunks. Silence is measured here, so that a keep-alive comment counts as activity.
fn chunks(body: Incoming, silence_max: Duration) -> impl Stream<Item = Result<Bytes, ModelError>> {
    stream::try_unfold((body, 0), move |(mut body, bytes)| async move {
        loop {
            let frame = timeout(silence_max, body.frame()).await;
            let Some(frame) = frame.map_err(|_| silent(silence_max))? else {
                return Ok(None);
            };
            let frame = frame.map_err(|error| ModelError::connection(error_chain(&error)))?;
            let chunk = frame.into_data().unwrap_or_default();
            let bytes = bytes + chunk.len();
            if bytes > STREAM_BYTES_MAX {
                return Err(ModelError::invalid_response(format!(
                    "the stream has more than {STREAM_BYTES_MAX} bytes"
                )));
            }
            if !chunk.is_empty() {
                return Ok(Some((chunk, (body, bytes))));
            }
        }
    })
}

fn silent(limit: Duration) -> ModelError {
    ModelError::connection(format!("no data arrived for {} s", limit.as_secs()))
}

fn stream_error(error: sse_stream::Error) -> ModelError {
    if let sse_stream::Error::Body(cause) = &error
        && let Some(error) = cause.downcast_ref::<ModelError>()
    {
        return error.clone();
    }
    // A gateway that fails in mid-stream appends plain text, so a retry may succeed.
    ModelError::connection(format!("the event stream is malformed: {error}"))
}

/// Passes an event to the decoder, unless it reports an error.
fn feed(
    model: &Model,
    data: &str,
    decoder: &mut dyn Decoder,
    on_delta: &mut OnDelta<'_>,
) -> Result<Progress, ModelError> {
    let event: Value = json_text::parse(data)
        .map_err(|error| ModelError::invalid_response(format!("an event is not JSON: {error}")))?;
    let failed = [&event, &event[0], &event["choices"][0]]
        .into_iter()
        .find(|part| part["type"] == "error" || !part["error"].is_null());
    match failed {
        // OpenRouter can report the output limit a second time, as an error.
        Some(part) if !decoder.has_reached_output_limit() => Err(failure::from_event(model, part)),
        _ => decoder.event(&event, on_delta),
    }
}
