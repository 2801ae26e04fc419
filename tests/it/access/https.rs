//! The CLI against a node behind a TLS proxy.

use std::sync::Arc;

use rcgen::{CertifiedKey, generate_simple_self_signed};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;

use super::AuthNode;
use crate::support::{program, run};

/// Terminates TLS in front of `backend` until the test ends. Returns the proxy's URL and its certificate in PEM.
pub(super) async fn tls_proxy(backend: String) -> (String, String) {
    let CertifiedKey { cert, signing_key } =
        generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let key = PrivatePkcs8KeyDer::from(signing_key.serialize_der());
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("default versions")
        .with_no_client_auth()
        .with_single_cert(vec![cert.der().clone()], key.into())
        .expect("a matching key");
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("https://{}", listener.local_addr().expect("an address"));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (acceptor, backend) = (acceptor.clone(), backend.clone());
            tokio::spawn(async move {
                let mut client = acceptor.accept(stream).await?;
                copy_bidirectional(&mut client, &mut TcpStream::connect(backend).await?).await
            });
        }
    });
    (url, cert.pem())
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_reach_a_server_over_https() {
    let server = AuthNode::start(&[]).await;
    let user = server.person("ana", &[]).await;
    let (url, pem) = tls_proxy(server.node.url("").replace("http://", "")).await;
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("ca.pem"), pem).expect("a file");
    let cli = async |variable: (&str, &str), arguments: &[&str]| {
        let mut command = program();
        command
            .current_dir(directory.path())
            .args(arguments)
            .args(["--url", &url]);
        run(command.envs([("MCP_V8_TOKEN", user.credential()), variable])).await
    };

    let trusted = ("MCP_V8_CA_FILE", "ca.pem");
    for variable in [trusted, ("SSL_CERT_FILE", "ca.pem")] {
        let ended = cli(variable, &["exec", "--session", "demo", "6 * 7"]).await;
        assert_eq!(
            (ended.code, ended.out.as_str()),
            (Some(0), "42\n"),
            "{ended:?}"
        );
    }
    for arguments in [
        &["health"][..],
        &["session", "show", "demo"],
        &["tag", "list"],
        &["task", "list"],
    ] {
        let ended = cli(trusted, arguments).await;
        assert_eq!(ended.code, Some(0), "{arguments:?}: {ended:?}");
    }
    for (file, message) in [
        ("", "set MCP_V8_CA_FILE"),
        ("missing.pem", "MCP_V8_CA_FILE missing.pem"),
    ] {
        let ended = cli(("MCP_V8_CA_FILE", file), &["exec", "1"]).await;
        assert!(
            ended.code != Some(0) && ended.err.contains(message),
            "{ended:?}"
        );
    }
}
