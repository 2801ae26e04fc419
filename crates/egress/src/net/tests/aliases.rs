//! Approval rules cover the addresses of their names, and the names of their addresses. No test opens a connection.

use axum::http::Method;
use common::config::{NetConfig, NetRule};

use super::{Caller, FakeNetwork};
use crate::net::{NetSettings, OutgoingRequest};
use crate::policy::Policy;

#[tokio::test]
async fn aliases_do_not_avoid_approval() {
    let network = FakeNetwork::default().with("pay.example", &["203.0.113.7"]);
    let net = Caller::over(NetSettings::default(), network).net;
    for (listed, host, is_guarded) in [
        ("localhost:81", "127.0.0.1:81", true),
        ("localhost:81", "[::1]:81", true),
        ("localhost:81", "127.0.0.1:82", false),
        ("127.0.0.1:81", "localhost:81", true),
        ("pay.example", "203.0.113.7", true),
        ("pay.example", "[::ffff:203.0.113.7]", true),
        ("pay.example", "203.0.113.8", false),
        ("203.0.113.7", "pay.example", true),
    ] {
        let rule = NetRule {
            approve: true,
            ..NetRule::of(listed.parse().unwrap())
        };
        let policy = Policy::new(&NetConfig {
            rules: vec![rule],
            ..NetConfig::default()
        });
        let request =
            OutgoingRequest::to(Method::POST, &format!("http://{host}/"), Vec::new()).unwrap();
        let is_stopped = policy.needs_approval(&request.to, "POST", "/", &request.headers)
            || net
                .check_request_alias(&policy, &request, "POST")
                .await
                .is_err();
        assert_eq!(is_stopped, is_guarded, "{listed}, {host}");
        let tunnel = net.check_tunnel_alias(&policy, &request.to).await;
        assert_eq!(tunnel.is_err(), is_guarded, "{listed}, {host}");
    }
}
