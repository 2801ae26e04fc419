//! Renders JSON replies. A large one is encoded on another thread.

use std::sync::{Arc, Mutex, PoisonError};

use axum::extract::Request;
use axum::http::{HeaderValue, header};
use axum::middleware::Next;
use axum::response::sse::Event;
use axum::response::{IntoResponse, Response};
use common::caller::Owner;
use common::offload::{self, LargeJson};
use serde::Serialize;

/// A JSON reply. Its route must be inside [`encode_large`].
pub struct Json<T>(pub T);

/// The body that a response still lacks. An extension must be `Clone` and `Sync`.
#[derive(Clone)]
struct PendingBody(Arc<Mutex<Option<LargeJson>>>);

impl<T: Serialize + Send + 'static> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        response_of(offload::encode_if_small(self.0))
    }
}

fn response_of(encoded: Result<Vec<u8>, LargeJson>) -> Response {
    let mut response = Response::default();
    let kind = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    match encoded {
        Ok(json) => *response.body_mut() = json.into(),
        Err(large) => {
            let pending = PendingBody(Arc::new(Mutex::new(Some(large))));
            response.extensions_mut().insert(pending);
        }
    }
    response
}

/// Completes a [`Json`] reply that was too large to encode in its handler.
pub async fn encode_large(request: Request, next: Next) -> Response {
    let owner = super::input::owner_of(&request);
    let mut response = next.run(request).await;
    let pending = response.extensions_mut().remove::<PendingBody>();
    let large = pending.and_then(|pending| {
        let mut large = pending.0.lock().unwrap_or_else(PoisonError::into_inner);
        large.take()
    });
    if let Some(large) = large {
        *response.body_mut() = large.encode(&owner).await.into();
    }
    response
}

/// Encodes the data of a server-sent event.
pub async fn json_text(owner: &Owner, body: impl Serialize + Send + 'static) -> String {
    String::from_utf8(offload::encode_json(owner, body).await).expect("JSON is UTF-8")
}

/// A server-sent event with JSON as its data.
pub async fn json_event(owner: &Owner, name: &str, body: impl Serialize + Send + 'static) -> Event {
    let json = json_text(owner, body).await;
    Event::default().event(name).data(json)
}
