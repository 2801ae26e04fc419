//! The certificates of the cluster port and of the HTTP ports.

mod certificate;
mod error;
mod expiry;
mod http_certificate;
mod mutual;
mod pem_files;

pub use self::certificate::{Certificate, PublicKey};
pub use self::error::{TlsError, describe_tls_failure, is_certificate_error};
pub use self::expiry::ValidityError;
pub use self::http_certificate::{HttpCertificate, HttpTlsFiles};
pub use self::mutual::{Tls, TlsFiles};
pub use self::pem_files::{CertificateHealth, without_byte_order_marks};
