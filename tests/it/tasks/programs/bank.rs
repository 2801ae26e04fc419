//! A host that counts what it has done.
//!
//! `/KIND/NAME` does the deed `NAME`; the kind says how keys are treated, and each has its rule. The first request for a
//! name that begins with `lost` is done and never answered; one that begins with `weigh` tells the length of its body.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::routing::any;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

#[derive(Default)]
struct Books {
    done: BTreeMap<String, u32>,
    keys: BTreeSet<Vec<u8>>,
}

pub struct Bank {
    host: String,
    books: Arc<Mutex<Books>>,
    _serving: AbortOnDropHandle<std::io::Result<()>>,
}

impl Bank {
    pub async fn open() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let books = Arc::default();
        let routes = Router::new()
            .route("/{kind}/{name}", any(serve))
            .with_state(Arc::clone(&books));
        Self {
            host: listener.local_addr().expect("an address").to_string(),
            books,
            _serving: AbortOnDropHandle::new(tokio::spawn(
                axum::serve(listener, routes).into_future(),
            )),
        }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.host)
    }

    /// For the file of `--config`.
    pub fn rules(&self) -> String {
        let kinds = [
            ("plain", ""),
            ("keyed", "idempotency = { for = '1h' }"),
            ("expired", "idempotency = { for = '1h' }"),
            ("forgets", "idempotency = { for = '1s' }"),
            ("again", "unknown = 'again'"),
            ("reject", "unknown = 'reject'"),
            ("safe", "safe = true"),
        ];
        let host = &self.host;
        kinds
            .map(|(kind, more)| {
                format!("[net.{kind}]\nhosts = ['{host}']\npaths = ['/{kind}']\n{more}\n")
            })
            .concat()
    }

    pub fn done(&self) -> BTreeMap<String, u32> {
        self.books.lock().expect("no panic").done.clone()
    }

    pub fn times(&self, name: &str) -> u32 {
        self.done().get(name).copied().unwrap_or(0)
    }
}

async fn serve(
    State(books): State<Arc<Mutex<Books>>>,
    Path((kind, name)): Path<(String, String)>,
    method: Method,
    headers: HeaderMap,
    body: String,
) -> (StatusCode, String) {
    if method == Method::GET {
        return (
            StatusCode::OK,
            r#"{"total": 42, "items": ["a", "b"]}"#.to_owned(),
        );
    }
    let times = {
        let mut books = books.lock().expect("no panic");
        let is_known = headers
            .get("idempotency-key")
            .is_some_and(|key| !books.keys.insert(key.as_bytes().to_vec()));
        match &kind[..] {
            "keyed" if is_known => return (StatusCode::OK, name + &body),
            "expired" if is_known => return (StatusCode::UNAUTHORIZED, String::new()),
            _ => *books
                .done
                .entry(name.clone())
                .and_modify(|it| *it += 1)
                .or_insert(1),
        }
    };
    if times == 1 && name.starts_with("lost") {
        std::future::pending::<()>().await;
    }
    match name.starts_with("weigh") {
        true => (StatusCode::OK, body.len().to_string()),
        false => (StatusCode::OK, name + &body),
    }
}
