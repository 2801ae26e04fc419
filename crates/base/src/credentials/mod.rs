//! The credentials that this node presents to its peers and requires from them.

mod secret;

use std::net::SocketAddr;

pub use self::secret::{ClusterSecret, MalformedSecret};
use crate::tls::{CertificateHealth, Tls, TlsError, TlsFiles, ValidityError};

/// A shared secret, certificates, both or nothing.
#[derive(Clone, Default)]
pub struct Credentials {
    secret: Option<ClusterSecret>,
    tls: Option<Tls>,
}

/// The cluster port would give full control to anyone on the network, without authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster port would be open to the network at {address} without authentication: set \
     --cluster-secret or --cluster-tls-ca, --cluster-tls-cert and --cluster-tls-key, or bind it to \
     a loopback address such as 127.0.0.1"
)]
pub struct UnauthenticatedBind {
    /// The requested listen address.
    pub address: SocketAddr,
}

impl Credentials {
    /// Builds the credentials, reading the TLS files if there are any.
    ///
    /// # Errors
    /// A TLS file is unreadable or invalid, or the files do not match.
    pub fn load(secret: Option<ClusterSecret>, tls: Option<&TlsFiles>) -> Result<Self, TlsError> {
        let tls = tls.map(Tls::load).transpose()?;
        Ok(Self { secret, tls })
    }

    /// Checks that the cluster port may bind `address`. Without authentication, only loopback addresses are allowed.
    ///
    /// # Errors
    /// The port would be exposed without authentication. The message lists the remedies.
    pub fn allowed_bind(&self, address: SocketAddr) -> Result<(), UnauthenticatedBind> {
        let authenticated = self.secret.is_some() || self.tls.is_some();
        // Canonicalize, so that an IPv4-mapped 127.0.0.1 also counts as loopback.
        if authenticated || address.ip().to_canonical().is_loopback() {
            Ok(())
        } else {
            Err(UnauthenticatedBind { address })
        }
    }

    /// Reloads the TLS files and returns whether they changed. Blocks briefly.
    ///
    /// # Errors
    /// A TLS file is unreadable or invalid, or the files do not match. The previous certificates stay in use.
    pub fn reload(&self) -> Result<bool, TlsError> {
        self.tls.as_ref().map_or(Ok(false), Tls::reload)
    }

    /// The seconds until the certificates in use expire, which is negative afterwards. `None` without TLS.
    pub fn certificate_expires_in_secs(&self) -> Option<i64> {
        self.tls.as_ref()?.expires_in_secs()
    }

    /// Why the certificates in use are not valid now. `None` without TLS.
    pub fn certificate_validity_error(&self) -> Option<ValidityError> {
        self.tls.as_ref()?.validity_error()
    }

    /// The state of the certificates, which is the default without TLS.
    pub fn certificate_health(&self) -> CertificateHealth {
        self.tls.as_ref().map(Tls::health).unwrap_or_default()
    }

    /// Sets the `host:port` that this node advertises, so that its certificates are checked for that host.
    pub fn set_own_address(&self, address: &str) {
        if let (Some(tls), Some((host, _))) = (&self.tls, address.rsplit_once(':')) {
            tls.set_own_host(host);
        }
    }

    /// The shared secret, if there is one.
    pub fn secret(&self) -> Option<&ClusterSecret> {
        self.secret.as_ref()
    }

    /// The certificates, if there are any.
    pub fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unauthenticated_bind_requires_loopback() {
        let none = Credentials::default();
        let secret = Credentials::load("0123456789abcdef".parse().ok(), None).unwrap();
        for loopback in [
            "127.0.0.1:1",
            "127.8.9.1:1",
            "[::1]:1",
            "[::ffff:127.0.0.1]:1",
        ] {
            assert_eq!(none.allowed_bind(loopback.parse().unwrap()), Ok(()));
        }
        for open in ["0.0.0.0:1", "10.0.0.1:1", "[::]:1", "[::ffff:10.0.0.1]:1"] {
            let address = open.parse().unwrap();
            assert_eq!(
                none.allowed_bind(address),
                Err(UnauthenticatedBind { address })
            );
            assert_eq!(secret.allowed_bind(address), Ok(()));
        }
        let message = none
            .allowed_bind("0.0.0.0:7".parse().unwrap())
            .unwrap_err()
            .to_string();
        assert!(message.contains("--cluster-secret") && message.contains("127.0.0.1"));
    }
}
