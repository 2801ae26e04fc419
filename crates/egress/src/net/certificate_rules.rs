//! What code demands of an HTTPS server's certificate.
//!
//! The rules apply in addition to the node's own verification. If they replaced it, code could send the operator's
//! secrets to a server that the operator does not trust.

use std::sync::Arc;

use common::net::authorities::verifier;
use serde::Deserialize;
use tokio_rustls::rustls::client::danger::ServerCertVerifier;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use super::fault::invalid;
use crate::Failure;

/// About twice a system's bundle of roots. The connection pool retains the text.
const CA_BYTES_MAX: usize = 512 << 10;
const NAME_BYTES_MAX: usize = 254;

/// The options `ca` and `servername` of Node's TLS clients.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Hash)]
pub struct CertificateRules {
    /// PEM certificates, one of which must have signed the server's chain.
    ca: Option<Arc<str>>,
    /// A further name for which the certificate must be valid.
    servername: Option<Arc<str>>,
}

/// The rule that a certificate breaks.
#[derive(Debug, thiserror::Error)]
pub enum BrokenRule {
    #[error(
        "no certificate in the request's `ca` has signed it; add its CA, or remove that option"
    )]
    Authority,
    #[error(
        "it is not valid for {name}, which the request's `servername` or `Host` header names; the node asks for the \
         certificate of the URL's host, so use that name in the URL"
    )]
    Name { name: Arc<str> },
}

impl CertificateRules {
    /// Refuses rules that are too large.
    pub fn bounded(self) -> Result<Self, Failure> {
        for (option, text, bytes_max) in [
            ("ca", &self.ca, CA_BYTES_MAX),
            ("servername", &self.servername, NAME_BYTES_MAX),
        ] {
            if text.as_ref().is_some_and(|text| text.len() > bytes_max) {
                return Err(invalid(format!(
                    "the option `{option}` has more than {bytes_max} bytes; shorten or remove it"
                )));
            }
        }
        Ok(self)
    }

    /// Checks a chain that `node_verifier` has accepted for `host`.
    pub fn check(
        &self,
        chain: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        node_verifier: &dyn ServerCertVerifier,
    ) -> Result<(), BrokenRule> {
        let accepts = |verifier: &dyn ServerCertVerifier, name: &ServerName<'_>| {
            chain.split_first().is_some_and(|(own, issuers)| {
                let verified =
                    verifier.verify_server_cert(own, issuers, name, &[], UnixTime::now());
                verified.is_ok()
            })
        };
        if let Some(pem) = &self.ca {
            let trusted = CertificateDer::pem_slice_iter(pem.as_bytes()).filter_map(Result::ok);
            if !accepts(&*verifier(trusted.collect()), host) {
                return Err(BrokenRule::Authority);
            }
        }
        if let Some(name) = &self.servername
            && !ServerName::try_from(&**name).is_ok_and(|name| accepts(node_verifier, &name))
        {
            let name = Arc::clone(name);
            return Err(BrokenRule::Name { name });
        }
        Ok(())
    }
}
