//! Tests of WebSocket calls.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::http::{HeaderValue, Response, StatusCode};
use futures::{SinkExt as _, StreamExt as _};
use http_body_util::{BodyExt as _, Empty};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role};

use super::host::{Host, text};
use super::{Caller, ScriptCall};

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Starts a host that accepts the subprotocol `chat` and runs `talk` on each WebSocket.
async fn host<F>(talk: impl Fn(Socket) -> F + Clone + Send + Sync + 'static) -> Host
where
    F: Future<Output = ()> + Send + 'static,
{
    Host::new(move |request| {
        let talk = talk.clone();
        async move {
            let Some(key) = request.headers().get("sec-websocket-key") else {
                return text("speak up");
            };
            let key = derive_accept_key(key.as_bytes());
            tokio::spawn(async move {
                let io = TokioIo::new(hyper::upgrade::on(request).await.unwrap());
                talk(WebSocketStream::from_raw_socket(io, Role::Server, None).await).await;
            });
            let mut answer = Response::new(Empty::new().boxed_unsync());
            *answer.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
            let headers = answer.headers_mut();
            headers.insert("connection", HeaderValue::from_static("upgrade"));
            headers.insert("upgrade", HeaderValue::from_static("websocket"));
            headers.insert("sec-websocket-accept", key.parse().unwrap());
            headers.insert("sec-websocket-protocol", HeaderValue::from_static("chat"));
            answer
        }
    })
    .await
}

async fn open(host: &Host) -> ScriptCall {
    let url = format!("ws://{}/", host.address);
    let request = json!({ "url": url, "protocols": ["talk", "chat"], "headers": [] });
    let mut code = Caller::new().begin(true, &request, None);
    let (answer, _) = code.answer().await;
    assert_eq!(answer, json!({ "protocol": "chat", "extensions": "" }));
    code
}

/// Returns the close status that the script receives.
async fn end(mut code: ScriptCall) -> (Value, Option<String>) {
    let chunk = code.piece().await;
    assert!(chunk.bytes.is_empty());
    let end = serde_json::from_str(&chunk.end.unwrap()).unwrap();
    (end, code.ended().await.error)
}

#[tokio::test]
async fn relays_messages_until_script_closes() {
    let host = host(|mut socket| async move {
        while let Some(Ok(message)) = socket.next().await {
            if !message.is_close() {
                socket.send(message).await.unwrap();
            }
        }
    })
    .await;
    let mut code = open(&host).await;
    let long = vec![9; 3 << 20];
    for (bytes, is_text) in [("h\u{e9}llo".as_bytes(), true), (&long, false), (b"", true)] {
        code.send(bytes, is_text, None).await;
        let chunk = code.piece().await;
        assert_eq!((chunk.is_text, chunk.end), (is_text, None));
        assert!(chunk.bytes == bytes);
    }
    let bye = json!({ "code": 4001, "reason": "bye" });
    code.send(b"", false, Some(bye)).await;
    let reported = json!({ "code": 4001, "reason": "bye", "was_clean": true });
    assert_eq!(end(code).await, (reported, None));
}

#[tokio::test]
async fn completes_close_started_by_host() {
    let (journal, mut hears) = tokio::sync::mpsc::channel(4);
    let host = host(move |mut socket| {
        let journal = journal.clone();
        async move {
            socket.send(Message::Ping("there?".into())).await.unwrap();
            journal
                .send(socket.next().await.unwrap().unwrap())
                .await
                .unwrap();
            let frame = CloseFrame {
                code: 1001.into(),
                reason: "a break".into(),
            };
            socket.close(Some(frame)).await.unwrap();
            journal
                .send(socket.next().await.unwrap().unwrap())
                .await
                .unwrap();
        }
    })
    .await;
    // Pings are answered even though the script requests no messages.
    let code = open(&host).await;
    assert_eq!(hears.recv().await.unwrap(), Message::Pong("there?".into()));
    assert!(hears.recv().await.unwrap().is_close());
    let reported = json!({ "code": 1001, "reason": "a break", "was_clean": true });
    assert_eq!(end(code).await, (reported, None));
}

#[tokio::test]
async fn applies_backpressure_to_messages() {
    let (sent, mut sends) = tokio::sync::watch::channel(0);
    let sent = std::sync::Arc::new(sent);
    let host = host(move |mut socket| {
        let sent = sent.clone();
        async move {
            while socket.send(vec![1; 1 << 20].into()).await.is_ok() {
                sent.send_modify(|sent| *sent += 1);
            }
        }
    })
    .await;
    let mut code = open(&host).await;
    for _ in 0..50 {
        assert_eq!(code.piece().await.bytes.len(), 1 << 20);
    }
    // The host counts as blocked once no further message is sent within this time.
    let silence = std::time::Duration::from_millis(100);
    while let Ok(Ok(())) = tokio::time::timeout(silence, sends.changed()).await {}
    let count = *sends.borrow();
    assert!(count < 70, "{count} messages were sent, and 50 read");
    code.call.abort();
}

#[tokio::test]
async fn reports_abnormal_closure() {
    let gone = host(|socket| async move { drop(socket) }).await;
    let (reported, error) = end(open(&gone).await).await;
    assert_eq!(
        (&reported["code"], &reported["was_clean"]),
        (&json!(1006), &json!(false))
    );
    assert_eq!(reported["error"]["code"], "connection_lost");
    assert_eq!(error.as_deref(), Some("connection_lost"));

    let loud = host(|mut socket| async move {
        let _ = socket.send(vec![0; 17 << 20].into()).await;
        let _ = socket.next().await;
    })
    .await;
    let (reported, _) = end(open(&loud).await).await;
    let message = reported["error"]["message"].as_str().unwrap();
    assert!(message.contains("16 MiB"), "{message}");
}

#[tokio::test]
async fn reports_failed_handshake() {
    let host = Host::new(|_| async { text("no") }).await;
    for (url, code) in [
        (format!("ws://{}/", host.address), "protocol_error"),
        ("ws://10.0.0.1/".to_owned(), "network_denied"),
    ] {
        let request = json!({ "url": url, "protocols": [], "headers": [] });
        let answer = Caller::new().begin(true, &request, None).whole().await;
        assert_eq!(answer.error().0, code);
        assert_eq!(answer.record.method, "WEBSOCKET");
    }
}

#[tokio::test]
async fn requests_and_messages_wait_for_the_lease() {
    let host = host(|mut socket| async move {
        let message = socket.next().await.unwrap().unwrap();
        socket.send(message).await.unwrap();
    })
    .await;
    // The lease is held at every third check, so the count shows that each write has waited for it.
    let checks = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&checks);
    let mut caller = Caller::new();
    caller.call_context.lease =
        crate::TaskLease::new(move || counter.fetch_add(1, Ordering::SeqCst) % 3 == 2);
    let post = json!({"method": "POST", "url": format!("http://{}/", host.address)});
    assert_eq!(caller.fetch(&post, b"").await.text(), "speak up");
    assert_eq!(checks.load(Ordering::SeqCst), 3);
    let request = json!({"url": format!("ws://{}/", host.address), "protocols": ["chat"]});
    let mut code = caller.begin(true, &request, None);
    code.answer().await;
    assert_eq!(checks.load(Ordering::SeqCst), 6);
    code.send(b"pay", true, None).await;
    assert_eq!(code.piece().await.bytes, b"pay");
    assert_eq!(checks.load(Ordering::SeqCst), 9);
}
