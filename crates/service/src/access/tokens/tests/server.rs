//! A mock issuer for tests.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;

use super::signer::Signer;

/// A minimal issuer on loopback. Dropping it takes it down.
pub struct Server {
    pub address: String,
    site: Arc<Site>,
    accepting: JoinHandle<()>,
}

struct Site {
    pages: Mutex<HashMap<String, String>>,
    asked: Mutex<Vec<String>>,
    /// Each response consumes one permit.
    answers: Semaphore,
    tls: Option<TlsAcceptor>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

impl Server {
    pub async fn start() -> Self {
        Self::serve(None).await
    }

    pub async fn serve(tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let site = Arc::new(Site {
            pages: Mutex::default(),
            asked: Mutex::default(),
            answers: Semaphore::new(1000),
            tls,
        });
        let served = Arc::clone(&site);
        let accepting = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&served).handle_connection(stream));
            }
        });
        Self {
            address,
            site,
            accepting,
        }
    }

    /// Starts an issuer whose metadata points to these keys.
    pub async fn issuer(keys: &[&Signer]) -> Self {
        let server = Self::start().await;
        server.describe(&server.url(), &format!("{}/keys", server.url()));
        server.publish(keys);
        server
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn describe(&self, issuer: &str, keys: &str) {
        let document = json!({ "issuer": issuer, "jwks_uri": keys });
        self.page(
            "/.well-known/openid-configuration",
            200,
            &document.to_string(),
        );
    }

    pub fn publish(&self, keys: &[&Signer]) {
        let keys: Vec<&Value> = keys.iter().map(|signer| &signer.public).collect();
        self.page("/keys", 200, &json!({ "keys": keys }).to_string());
    }

    pub fn page(&self, path: &str, status: u16, body: &str) {
        let length = body.len();
        let answer = format!("HTTP/1.1 {status} So\r\ncontent-length: {length}\r\n\r\n{body}");
        self.answer(path, answer);
    }

    pub fn redirect(&self, path: &str, to: &str) {
        let answer = format!("HTTP/1.1 302 Found\r\nlocation: {to}\r\ncontent-length: 0\r\n\r\n");
        self.answer(path, answer);
    }

    fn answer(&self, path: &str, answer: String) {
        let mut pages = self.site.pages.lock().unwrap();
        pages.insert(path.to_owned(), answer);
    }

    /// The number of requests for `path`.
    pub(crate) fn request_count(&self, path: &str) -> usize {
        let request = self.site.asked.lock().unwrap();
        request.iter().filter(|it| *it == path).count()
    }

    /// Holds back all responses until `resume`.
    pub fn pause(&self) {
        self.site.answers.forget_permits(1000);
    }

    pub fn resume(&self) {
        self.site.answers.add_permits(1000);
    }
}

impl Site {
    async fn handle_connection(self: Arc<Self>, stream: TcpStream) {
        let Some(tls) = &self.tls else {
            return self.answer(stream).await;
        };
        let mut stream = stream;
        let mut begin = [0; 7];
        if stream.peek(&mut begin).await.is_ok() && &begin == b"CONNECT" {
            // Act as a proxy that tunnels to this same server.
            let target = head(&mut stream).await;
            self.asked.lock().unwrap().push(target);
            let open = stream.write_all(b"HTTP/1.1 200 Open\r\n\r\n").await;
            open.unwrap();
        }
        // A client that does not trust the certificate aborts the handshake.
        if let Ok(stream) = tls.accept(stream).await {
            self.answer(stream).await;
        }
    }

    async fn answer(&self, mut stream: impl AsyncRead + AsyncWrite + Unpin) {
        let path = head(&mut stream).await;
        self.asked.lock().unwrap().push(path.clone());
        self.answers.acquire().await.unwrap().forget();
        let page = self.pages.lock().unwrap().get(&path).cloned();
        let missing = || "HTTP/1.1 404 None\r\ncontent-length: 0\r\n\r\n".to_owned();
        let page = page.unwrap_or_else(missing);
        // The client may close the connection before it has read everything.
        let _ = stream.write_all(page.as_bytes()).await;
        let _ = stream.shutdown().await;
    }
}

/// Reads a request head and returns its target.
async fn head(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        match stream.read_u8().await {
            Ok(byte) => head.push(byte),
            Err(_) => break,
        }
    }
    let head = String::from_utf8(head).unwrap();
    head.split(' ').nth(1).unwrap_or_default().to_owned()
}
