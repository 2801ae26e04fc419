//! The options `ca` and `servername` of HTTPS clients add to the node's verification, and never replace it.

use std::sync::Arc;

use rcgen::{CertifiedKey, KeyPair, generate_simple_self_signed};
use serde_json::json;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;

use super::completed;
use crate::support::Node;
use crate::support::web_server::WebServer;

const CLIENTS: &str = "import https from 'node:https';
    import tls from 'node:tls';
    import { once } from 'node:events';
    const { own, other, url } = input;
    const get = (options) => once(https.get(url, options), 'response').then(([response]) => response.resume());
    const upgrade = { connection: 'upgrade', upgrade: 'websocket', 'sec-websocket-key': 'a', 'sec-websocket-version': '13' };
    const dispatch = (connect) => fetch(url, { dispatcher: { [Symbol('options')]: { connect } } });
    const outcome = (request) => request.then(() => 'answered', (error) => (error.code ? error : error.cause).message);";

/// Serves `web` over TLS, and returns the port.
async fn serve(web: &WebServer, identity: &CertifiedKey<KeyPair>) -> u16 {
    let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("supported TLS versions")
        .with_no_client_auth()
        .with_single_cert(vec![identity.cert.der().clone()], key.into());
    let acceptor = TlsAcceptor::from(Arc::new(config.expect("the certificate's key")));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let host = web.host();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (accepted, host) = (acceptor.accept(stream), host.clone());
            tokio::spawn(async move {
                copy_bidirectional(&mut accepted.await?, &mut TcpStream::connect(host).await?).await
            });
        }
    });
    port
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ca_and_servername_only_narrow_the_trust_of_the_node() {
    let issue = || {
        let names = ["127.0.0.1", "shop.test"].map(str::to_owned);
        generate_simple_self_signed(names).expect("a certificate")
    };
    let (own, other) = (issue(), issue());
    let web = WebServer::start().await;
    let trusted = format!("127.0.0.1:{}", serve(&web, &own).await);
    let untrusted = format!("127.0.0.1:{}", serve(&web, &other).await);
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, own.cert.pem()).expect("written");
    let ca_file = file.path().to_str().expect("UTF-8");
    let hosts = format!("{trusted},{untrusted}");
    let node = Node::start(&["--allow-net", &hosts, "--net-ca", ca_file]).await;
    let (wrong_ca, wrong_name) = ("request's `ca`", "not valid for bank.test");
    for (host, request, expected) in [
        // The later requests must not reuse this one's connection.
        (&trusted, "get({})", "answered"),
        (&trusted, "get({ ca: other })", wrong_ca),
        (
            &trusted,
            "get({ ca: [other, Buffer.from(own)] })",
            "answered",
        ),
        (
            &trusted,
            "get({ ca: [...tls.rootCertificates, other] })",
            "answered",
        ),
        (
            &trusted,
            "get({ ca: other, rejectUnauthorized: false })",
            "answered",
        ),
        (&trusted, "get({ ca: other, headers: upgrade })", wrong_ca),
        (&trusted, "get({ ca: own.repeat(1100) })", "has more than"),
        (
            &trusted,
            "get({ ca: own, servername: 'shop.test' })",
            "answered",
        ),
        (&trusted, "get({ servername: 'bank.test' })", wrong_name),
        (
            &trusted,
            "get({ headers: { host: 'bank.test' } })",
            wrong_name,
        ),
        (
            &trusted,
            "get({ servername: 'bank.test', checkServerIdentity() {} })",
            "answered",
        ),
        (&trusted, "dispatch({ ca: own })", "answered"),
        (&trusted, "dispatch({ ca: other })", wrong_ca),
        (
            &trusted,
            "dispatch({ servername: 'bank.test' })",
            wrong_name,
        ),
        (&untrusted, "get({ ca: other })", "not accepted"),
    ] {
        let url = format!("https://{host}/");
        let input = json!({"own": own.cert.pem(), "other": other.cert.pem(), "url": url});
        let code = format!("{CLIENTS} await outcome({request})");
        let reply = completed(&node, json!({"code": code, "input": input})).await;
        let outcome = reply["result"].as_str().unwrap_or_default();
        assert!(outcome.contains(expected), "{request}: {reply}");
    }
}
