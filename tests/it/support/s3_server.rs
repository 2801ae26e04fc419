//! A loopback S3 server that stores its objects in a directory and supports fault injection. Like a directory bucket,
//! it lists only prefixes that end with a slash.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use http_body_util::BodyExt as _;
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use s3s::auth::SimpleAuth;
use s3s::service::{S3Service, S3ServiceBuilder};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;

pub const KEY: &str = "an-access-key";
pub const SECRET: &str = "a-secret-key";
pub const BUCKET: &str = "heaps";

/// A test S3 server that runs until it is dropped.
pub struct S3Server {
    address: SocketAddr,
    service: S3Service,
    faults: Arc<Faults>,
    serving: JoinHandle<()>,
}

/// The faults that are currently injected.
#[derive(Default)]
pub struct Faults {
    /// Number of requests that have been blocked.
    blocked: AtomicU32,
    /// Number of upcoming requests to fail with 503.
    refuse: AtomicU32,
    /// Number of upcoming response bodies to cut off halfway.
    cut: AtomicU32,
    /// Requests whose path contains this string block until it is cleared.
    held: watch::Sender<Option<&'static str>>,
    /// `PUT` requests whose path contains this string fail with 403.
    forbidden: Mutex<Option<&'static str>>,
    /// The S3 error to return for matching requests.
    refusal: Mutex<Option<InjectedS3Error>>,
    /// Number of further requests that get `refusal`.
    refusals_left: AtomicU32,
    /// When each path was last written, if writes are limited to one per key and second.
    writes: Mutex<Option<HashMap<String, Instant>>>,
    /// The keys of the objects that are in the Glacier storage class.
    cold: Mutex<BTreeSet<String>>,
    /// All requests whose path contains one of these strings fail with 403.
    denied: Mutex<Vec<String>>,
    /// Requests with this session token fail.
    expired_token: Mutex<Option<&'static str>>,
    hit: AtomicU32,
}

/// An S3 error response to inject.
#[derive(Clone, Copy)]
pub struct InjectedS3Error {
    /// Only requests that have this header get the error.
    pub header: &'static str,
    pub status: u16,
    pub code: &'static str,
    pub message: &'static str,
}

type Body =
    http_body_util::combinators::UnsyncBoxBody<Bytes, Box<dyn std::error::Error + Send + Sync>>;

impl S3Server {
    /// Starts serving `directory`. Each subdirectory is a bucket.
    pub async fn start(directory: &Path) -> Self {
        std::fs::create_dir_all(directory.join(BUCKET)).expect("a bucket");
        let files = s3s_fs::FileSystem::new(directory).expect("a directory");
        let mut service = S3ServiceBuilder::new(files);
        service.set_auth(SimpleAuth::from_single(KEY, SECRET));
        Self::listen(service.build()).await
    }

    /// Serves the same objects on another port, with its own faults. Two servers that were started on one directory
    /// would corrupt objects, because they give their temporary files the same names.
    pub async fn another_endpoint(&self) -> Self {
        Self::listen(self.service.clone()).await
    }

    async fn listen(service: S3Service) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let faults = Arc::<Faults>::default();
        let serving = tokio::spawn(serve(listener, service.clone(), Arc::clone(&faults)));
        Self {
            address,
            service,
            faults,
            serving,
        }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Returns the environment variables that point a node at this server.
    pub fn environment(&self) -> [(&'static str, String); 4] {
        [
            ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
            ("AWS_ENDPOINT_URL", self.url()),
            ("AWS_ACCESS_KEY_ID", KEY.to_owned()),
            ("AWS_SECRET_ACCESS_KEY", SECRET.to_owned()),
        ]
    }

    /// Fails the next `requests` requests with 503.
    pub fn refuse(&self, requests: u32) {
        self.faults.refuse.store(requests, Ordering::SeqCst);
    }

    /// Cuts off the bodies of the next `answers` successful `GET` responses.
    pub fn truncate_responses(&self, answers: u32) {
        self.faults.cut.store(answers, Ordering::SeqCst);
    }

    /// Blocks requests whose path contains `part`. `None` releases them all.
    pub fn hold(&self, part: Option<&'static str>) {
        self.faults.held.send_replace(part);
    }

    /// Rejects writes whose path contains `part`. `None` allows all writes.
    pub fn forbid(&self, part: Option<&'static str>) {
        *self
            .faults
            .forbidden
            .lock()
            .expect("the lock is not poisoned") = part;
    }

    /// Returns an S3 error for requests that have the given header. `None` clears the fault.
    pub fn inject_error(&self, refusal: Option<InjectedS3Error>) {
        *lock(&self.faults.refusal) = refusal;
        self.faults.refusals_left.store(u32::MAX, Ordering::SeqCst);
    }

    /// Like [`Self::inject_error`], for the next `requests` matching requests.
    pub fn inject_errors(&self, requests: u32, refusal: InjectedS3Error) {
        self.faults.refusals_left.store(requests, Ordering::SeqCst);
        *lock(&self.faults.refusal) = Some(refusal);
    }

    /// Accepts one write per key and second, and refuses the others with 429, as Cloudflare R2 does.
    pub fn limit_writes_per_key(&self) {
        *lock(&self.faults.writes) = Some(HashMap::new());
    }

    /// Moves objects to the Glacier storage class, until they are written again.
    pub fn make_cold(&self, keys: impl IntoIterator<Item = String>) {
        lock(&self.faults.cold).extend(keys);
    }

    /// Restores all cold objects, and returns their keys.
    pub fn thaw(&self) -> BTreeSet<String> {
        std::mem::take(&mut lock(&self.faults.cold))
    }

    /// Rejects all requests whose path contains one of `parts`.
    pub fn deny(&self, parts: Vec<String>) {
        *lock(&self.faults.denied) = parts;
    }

    /// Rejects the requests that have this session token.
    pub fn expire_token(&self, token: &'static str) {
        *lock(&self.faults.expired_token) = Some(token);
    }

    /// Returns the number of requests that [`Self::hold`] has blocked.
    pub fn held_requests(&self) -> u32 {
        self.faults.blocked.load(Ordering::SeqCst)
    }

    /// Returns the number of requests that a fault has affected.
    pub fn faulted_requests(&self) -> u32 {
        self.faults.hit.load(Ordering::SeqCst)
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

async fn serve(listener: TcpListener, service: S3Service, faults: Arc<Faults>) {
    // Dropping this set aborts the connections together with the server, like a machine failure.
    let mut connections = tokio::task::JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        let (service, faults) = (service.clone(), Arc::clone(&faults));
        connections.spawn(async move {
            let answer = service_fn(|request| handle_request(&service, &faults, request));
            let connection = hyper::server::conn::http1::Builder::new();
            // The client may disconnect at any time, and a deliberately truncated body also causes an error here.
            let _ = connection
                .serve_connection(TokioIo::new(stream), answer)
                .await;
        });
    }
}

async fn handle_request(
    service: &S3Service,
    faults: &Faults,
    request: Request<Incoming>,
) -> Result<Response<Body>, Infallible> {
    let one_less = |count: &AtomicU32| {
        count
            .fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| {
                left.checked_sub(1)
            })
            .is_ok()
    };
    let mut held = faults.held.subscribe();
    let path = request.uri().path();
    if held
        .borrow_and_update()
        .is_some_and(|part| path.contains(part))
    {
        faults.hit.fetch_add(1, Ordering::SeqCst);
        faults.blocked.fetch_add(1, Ordering::SeqCst);
        let ended = held.wait_for(Option::is_none).await;
        ended.expect("the server holds the sender");
    }
    let refused = |status| {
        faults.hit.fetch_add(1, Ordering::SeqCst);
        let mut refused = Response::new(http_body_util::Empty::new().map_err(never).boxed_unsync());
        *refused.status_mut() = status;
        Ok(refused)
    };
    if one_less(&faults.refuse) {
        return refused(StatusCode::SERVICE_UNAVAILABLE);
    }
    let forbidden = *faults.forbidden.lock().expect("the lock is not poisoned");
    if request.method() == hyper::Method::PUT && forbidden.is_some_and(|part| path.contains(part)) {
        return refused(StatusCode::FORBIDDEN);
    }
    let refusal = *faults.refusal.lock().expect("the lock is not poisoned");
    if let Some(refusal) = refusal
        && request.headers().contains_key(refusal.header)
        && one_less(&faults.refusals_left)
    {
        return Ok(faults.error(refusal.status, refusal.code, refusal.message));
    }
    if request.method() == hyper::Method::PUT
        && let Some(writes) = lock(&faults.writes).as_mut()
    {
        if writes
            .get(path)
            .is_some_and(|written| written.elapsed() < Duration::from_secs(1))
        {
            return Ok(faults.error(429, "TooManyRequests", "Reduce your request rate."));
        }
        writes.insert(path.to_owned(), Instant::now());
    }
    if let Some(refusal) = faults.refusal_by_state(&request) {
        return Ok(refusal);
    }
    let is_cold = lock(&faults.cold).contains(key_of(&request));
    let is_listing = query(&request, "list-type").is_some();
    let is_read = request.method() == hyper::Method::GET;
    let answered = tower::Service::call(&mut service.clone(), request).await;
    let Ok(answered) = answered else {
        let mut failed = Response::new(http_body_util::Empty::new().map_err(never).boxed_unsync());
        *failed.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
        return Ok(failed);
    };
    let (mut parts, body) = answered.into_parts();
    if is_cold {
        let class = hyper::header::HeaderValue::from_static("GLACIER");
        parts.headers.insert("x-amz-storage-class", class);
    }
    let cold = lock(&faults.cold).clone();
    if is_listing && !cold.is_empty() {
        let listing = body.collect().await.expect("a body").to_bytes();
        let mut listing = String::from_utf8(listing.to_vec()).expect("UTF-8");
        for key in cold {
            let element = format!("<Key>{key}</Key>");
            let with_class = format!("{element}<StorageClass>GLACIER</StorageClass>");
            listing = listing.replace(&element, &with_class);
        }
        parts.headers.remove(hyper::header::CONTENT_LENGTH);
        let body = http_body_util::Full::new(Bytes::from(listing));
        return Ok(Response::from_parts(
            parts,
            body.map_err(never).boxed_unsync(),
        ));
    }
    if !is_read || !parts.status.is_success() || !one_less(&faults.cut) {
        let body = body.map_err(Into::into).boxed_unsync();
        return Ok(Response::from_parts(parts, body));
    }
    faults.hit.fetch_add(1, Ordering::SeqCst);
    let whole = body.collect().await.expect("a body").to_bytes();
    let half = whole.slice(..whole.len() / 2);
    let frames = [
        Ok(hyper::body::Frame::data(half)),
        Err::<_, Box<dyn std::error::Error + Send + Sync>>("cut".into()),
    ];
    let cut = http_body_util::StreamBody::new(futures::stream::iter(frames));
    Ok(Response::from_parts(parts, cut.boxed_unsync()))
}

fn key_of(request: &Request<Incoming>) -> &str {
    request
        .uri()
        .path()
        .splitn(3, '/')
        .nth(2)
        .unwrap_or_default()
}

/// Returns a query parameter, still percent-encoded.
fn query<'a>(request: &'a Request<Incoming>, name: &str) -> Option<&'a str> {
    let mut pairs = request.uri().query()?.split('&');
    pairs.find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

impl Faults {
    /// Refuses a request because of its token, its prefix or its object. A write makes a cold object readable.
    fn refusal_by_state(&self, request: &Request<Incoming>) -> Option<Response<Body>> {
        let token = request.headers().get("x-amz-security-token");
        let expired = *lock(&self.expired_token);
        if token
            .zip(expired)
            .is_some_and(|(token, expired)| token == expired)
        {
            return Some(self.error(400, "ExpiredToken", "The provided token has expired."));
        }
        let prefix = query(request, "prefix").unwrap_or_default();
        if !prefix.is_empty() && !prefix.ends_with("%2F") {
            return Some(self.error(400, "InvalidRequest", "A prefix must end with a slash."));
        }
        let key = key_of(request);
        if lock(&self.denied).iter().any(|part| key.contains(part)) {
            return Some(self.error(403, "AccessDenied", "Access Denied"));
        }
        let mut cold = lock(&self.cold);
        match *request.method() {
            hyper::Method::GET if cold.contains(key) => {
                return Some(self.error(403, "InvalidObjectState", "The object is archived."));
            }
            hyper::Method::GET | hyper::Method::HEAD => {}
            _ => {
                cold.remove(key);
            }
        }
        None
    }

    /// Builds an error response, and counts it.
    fn error(&self, status: u16, code: &str, message: &str) -> Response<Body> {
        self.hit.fetch_add(1, Ordering::SeqCst);
        let text = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
        let body = http_body_util::Full::new(Bytes::from(text));
        let mut response = Response::new(body.map_err(never).boxed_unsync());
        *response.status_mut() = StatusCode::from_u16(status).expect("a status");
        response
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("the lock is not poisoned")
}

fn never(error: Infallible) -> Box<dyn std::error::Error + Send + Sync> {
    match error {}
}
