//! A TLS server must have the key of its certificate, whether or not the client verifies that certificate.

use std::sync::Arc;

use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ServerConfig, SupportedProtocolVersion, version};

use super::completed;
use crate::support::Node;

/// Starts a server that answers everything with `+OK`, and returns its port.
async fn serve(version: &'static SupportedProtocolVersion, has_key: bool) -> u16 {
    let issue =
        || rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    let (own, other) = (issue(), issue());
    let key = if has_key { &own } else { &other }
        .signing_key
        .serialize_der();
    let key =
        aws_lc_rs::sign::any_supported_type(&PrivatePkcs8KeyDer::from(key).into()).expect("a key");
    let identity = CertifiedKey::new(vec![own.cert.der().clone()], key);
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_protocol_versions(&[version])
        .expect("a supported version")
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let accepted = acceptor.accept(stream);
            tokio::spawn(async move {
                let mut stream = accepted.await?;
                while stream.read(&mut [0; 256]).await? > 0 {
                    stream.write_all(b"+OK\r\n").await?;
                    stream.flush().await?;
                }
                std::io::Result::Ok(())
            });
        }
    });
    port
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_without_its_key_fails_the_handshake() {
    let mut config = String::new();
    let mut servers = Vec::new();
    for version in [&version::TLS12, &version::TLS13] {
        for has_key in [true, false] {
            let port = serve(version, has_key).await;
            config += &format!(
                "net.p{port}.hosts = ['tcp://127.0.0.1:{port}']
                secrets.P{port} = {{ value = 'redis+tls://:hunter2@127.0.0.1:{port}?sslmode=no-verify', login = true }}\n"
            );
            servers.push((port, has_key));
        }
    }
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, config).expect("written");
    let node = Node::start(&["--config", file.path().to_str().expect("UTF-8")]).await;
    let code = "import net from 'node:net';
        import tls from 'node:tls';
        import { once } from 'node:events';
        const ask = async (socket) => {
          socket.write('PING');
          const answer = await once(socket, 'data').then(String, (error) => error.message);
          socket.destroy();
          return answer;
        };
        [await ask(net.connect(input, `p${input}.secret.invalid`)),
         await ask(tls.connect({ host: '127.0.0.1', port: input, rejectUnauthorized: false }))]";
    for (port, has_key) in servers {
        let reply = completed(&node, json!({"code": code, "input": port})).await;
        let expected = if has_key {
            "+OK"
        } else {
            "the key of its certificate"
        };
        assert_eq!(
            reply["result"].to_string().matches(expected).count(),
            2,
            "{reply}"
        );
    }
}
