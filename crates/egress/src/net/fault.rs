//! Converts TCP, TLS and HTTP errors into the failures that scripts see, each with its cause and remedy.

use std::error::Error;
use std::io;

use tokio_rustls::rustls::{self, CertificateError};
use url::Host;

use super::certificate_rules::BrokenRule;
use crate::{Failure, FailureCode};

/// Converts a failed TCP connection attempt.
pub fn of_connect(error: &io::Error, host: &Host<String>, port: u16) -> Failure {
    if error.kind() == io::ErrorKind::ConnectionRefused {
        let message = format!(
            "{host} refused the connection to port {port}: check that a server is listening"
        );
        return Failure::new(FailureCode::ConnectionRefused, message);
    }
    let message = format!(
        "cannot reach port {port} of {host}: {error}; check the node's network and firewall"
    );
    Failure::new(FailureCode::ConnectionFailed, message)
}

/// Converts a failed TLS handshake.
pub fn of_tls(error: &io::Error, host: &Host<String>) -> Failure {
    if let Some(rule) = find_cause::<BrokenRule>(error) {
        let message = format!("the certificate of {host} is not accepted: {rule}");
        return Failure::new(FailureCode::TlsFailed, message);
    }
    let Some(fault) = find_cause::<rustls::Error>(error) else {
        let message = format!(
            "the connection to {host} closed during the TLS handshake: {error}; the port may not support TLS"
        );
        return Failure::new(FailureCode::TlsFailed, message);
    };
    let message = match fault {
        rustls::Error::InvalidCertificate(fault) => {
            format!(
                "the certificate of {host} is not accepted: {}",
                describe_certificate_error(fault)
            )
        }
        rustls::Error::InvalidMessage(_) => {
            format!("{host} does not support TLS on this port; try http://")
        }
        fault => format!("{host} failed the TLS handshake: {fault}"),
    };
    Failure::new(FailureCode::TlsFailed, message)
}

/// Why a certificate is not accepted, with the remedy.
pub fn describe_certificate_error(fault: &CertificateError) -> String {
    match fault {
        CertificateError::UnknownIssuer => {
            "its issuer is unknown; add the CA certificate with --net-ca FILE".to_owned()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "it has expired".to_owned()
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "it was issued for a different host name".to_owned()
        }
        CertificateError::Other(other) if other.to_string().contains("CaUsedAsEndEntity") => {
            "it is a CA certificate that the node does not trust; --net-ca FILE adds it".to_owned()
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "it is not valid yet; check the clocks".to_owned()
        }
        CertificateError::Other(other) => other.to_string(),
        fault => fault.to_string(),
    }
}

/// Converts an HTTP error that prevented a complete response.
pub fn of_http(error: &hyper::Error, header_bytes_max: usize) -> Failure {
    // An aborted request body already carries its own failure.
    if let Some(failure) = find_cause::<Failure>(error) {
        return failure.clone();
    }
    let cause = innermost(error);
    if error.is_parse_too_large() {
        let message = format!(
            "the response headers exceed {header_bytes_max} bytes or are too numerous; raise --net-header-kb"
        );
        return Failure::new(FailureCode::HeadersLimit, message);
    }
    // In HTTP/2, oversized headers are indistinguishable from other locally detected protocol errors.
    let fault = find_cause::<h2::Error>(error);
    if fault.is_some_and(|fault| fault.is_library() && !fault.is_io()) {
        let message = format!(
            "the response is not valid HTTP/2 ({cause}), or its headers exceed {header_bytes_max} bytes: raise \
             --net-header-kb"
        );
        return Failure::new(FailureCode::ProtocolError, message);
    }
    if error.is_parse() {
        let message = format!(
            "the response is not valid HTTP: {cause}; the port may use another protocol or require https://"
        );
        return Failure::new(FailureCode::ProtocolError, message);
    }
    let message = format!("the connection closed before the response was complete: {cause}");
    Failure::new(FailureCode::ConnectionLost, message)
}

/// Converts an error in the middle of a response body.
pub fn of_body(error: &hyper::Error) -> Failure {
    if let Some(failure) = find_cause::<Failure>(error) {
        return failure.clone();
    }
    let message = format!(
        "the connection closed in the middle of the response: {}",
        innermost(error)
    );
    Failure::new(FailureCode::ConnectionLost, message)
}

/// Whether the connection was lost, as opposed to only the request failing.
pub fn is_lost(error: &hyper::Error) -> bool {
    let is_ours = error.is_user() || error.is_timeout();
    !is_ours && !error.is_parse() && find_cause::<Failure>(error).is_none()
}

/// Converts an error from building a request.
pub fn of_request(error: axum::http::Error) -> Failure {
    invalid(format!("the request can't be sent: {error}"))
}

/// Creates the failure for a malformed request.
pub fn invalid(message: impl Into<String>) -> Failure {
    Failure::new(FailureCode::InvalidRequest, message)
}

/// Finds the first error of type `T` in the source chain, including `error` and errors wrapped in an [`io::Error`].
pub fn find_cause<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    let mut next = Some(error);
    while let Some(error) = next {
        if let Some(found) = error.downcast_ref::<T>() {
            return Some(found);
        }
        let carried = error
            .downcast_ref::<io::Error>()
            .and_then(io::Error::get_ref);
        next = match carried {
            Some(carried) => Some(carried),
            None => error.source(),
        };
    }
    None
}

fn innermost<'a>(error: &'a (dyn Error + 'static)) -> &'a dyn Error {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    error
}
