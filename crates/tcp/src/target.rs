//! Finds the server that code means, checks the network rules, and connects to it.

use std::io;

use egress::net::{PeerSocket, Transport};
use egress::policy::{Destination, Permit, Policy, TCP};
use egress::secrets::Login;
use egress::{Egress, Failure, FailureCode};
use tokio::net::TcpStream;

use crate::login::{self, ClientKind, Upstream};

const LOGIN_DOMAIN: &str = ".secret.invalid";

/// The server of a connection.
#[derive(Clone, Debug)]
pub struct Target {
    /// The real host and port, to which the rules apply.
    pub destination: Destination,
    /// Set if the node logs in for the client.
    pub(crate) login: Option<Login>,
}

/// Describes a connection in a task's record. This is a stored format.
pub fn describe(destination: &Destination) -> String {
    format!("{TCP} {destination}")
}

/// Reads the result of [`describe`].
pub fn destination_of(description: &str) -> Option<Destination> {
    let (host, port) = description
        .strip_prefix(TCP)?
        .trim_start()
        .rsplit_once(':')?;
    Destination::tcp(host, port.parse().ok()?)
}

impl Target {
    /// Finds the server of a host name, which may be the made-up name of a login.
    ///
    /// # Errors
    /// The name or the port is invalid, or this node lacks the login.
    pub fn find(egress: &Egress, host: &str, port: u16) -> Result<Self, Failure> {
        let Some(destination) = Destination::tcp(host, port) else {
            let message = "the host name or the port of the connection is invalid";
            return Err(Failure::new(FailureCode::InvalidRequest, message));
        };
        let name = destination.host.to_string();
        if !Self::is_login_host(&name) {
            return Ok(Self {
                destination,
                login: None,
            });
        }
        let mut logins = egress.secrets().logins().into_iter();
        let Some(login) = logins.find(|login| login.host == name) else {
            let message = format!(
                "this node has no login for {name}: add its [secrets.NAME] table with `login = true` to every node"
            );
            return Err(Failure::new(FailureCode::NetworkDenied, message));
        };
        Ok(Self {
            destination: login.url.destination.clone(),
            login: Some(login),
        })
    }

    pub(crate) fn is_login_host(name: &str) -> bool {
        name.ends_with(LOGIN_DOMAIN)
    }

    /// Checks the approval rules, which a connection would bypass. Apart from those, `policy` is not consulted.
    ///
    /// # Errors
    /// A rule with `approve = true` lists the host or an alias of it.
    pub async fn check_approval_rules(
        &self,
        egress: &Egress,
        policy: &Policy,
    ) -> Result<(), Failure> {
        let to = &self.destination;
        if policy.has_approval_rule(to) {
            let message = format!(
                "code may not connect to {to}: requests to this host need approval, so use `fetch` in a task"
            );
            return Err(Failure::new(FailureCode::NetworkDenied, message).at(to.to_string()));
        }
        egress.net().check_tunnel_alias(policy, to).await
    }

    /// Connects.
    ///
    /// # Errors
    /// The address is denied; DNS, TCP or the node's proxy fails; or the connect timeout expires.
    pub async fn connect(
        &self,
        egress: &Egress,
        permit: &Permit,
    ) -> Result<(Transport, PeerSocket), Failure> {
        let opened = egress.net().open_tcp(&self.destination, permit).await;
        opened.map_err(|failure| failure.at(self.destination.to_string()))
    }

    /// Relays between a shell command and the server until the server closes, after logging in if this is a login.
    ///
    /// # Errors
    /// The login fails, or the connection breaks.
    pub async fn serve_command(
        &self,
        egress: &Egress,
        mut client: TcpStream,
        mut server: Transport,
    ) -> Result<(), Failure> {
        let Some(login) = &self.login else {
            let copied = tokio::io::copy_bidirectional(&mut client, &mut server).await;
            return copied
                .map(drop)
                .map_err(|error| lost(&self.destination, &error));
        };
        let upstream = Upstream::new(egress, login, server);
        login::serve(Box::new(client), ClientKind::Command, upstream, &|| {}).await
    }
}

/// The failure of a connection that has broken.
pub(crate) fn lost(to: &Destination, error: &io::Error) -> Failure {
    let message = format!("the connection to {to} was lost: {error}");
    Failure::new(FailureCode::ConnectionLost, message).at(to.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptions_round_trip() {
        for (host, expected) in [
            ("DB.example.com.", "TCP db.example.com:443"),
            ("10.0.0.1", "TCP 10.0.0.1:443"),
            ("::1", "TCP [::1]:443"),
        ] {
            let destination = Destination::tcp(host, 443).expect(host);
            assert_eq!(describe(&destination), expected);
            assert_eq!(destination_of(expected), Some(destination));
        }
        assert_eq!(destination_of("POST https://example.com:443"), None);
    }
}
