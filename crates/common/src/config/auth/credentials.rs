//! Loads the credentials that a node or an operator presents to a cluster.

use std::path::{Path, PathBuf};

use base::credentials::{ClusterSecret, Credentials, MalformedSecret};
use base::tls::{TlsError, TlsFiles};

use crate::util::text;

/// The configured sources of the cluster credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CredentialSource {
    /// The cluster secret.
    pub secret: Option<String>,
    /// A file that contains the cluster secret.
    pub secret_file: Option<PathBuf>,
    /// A second secret that a node accepts.
    pub secondary_secret: Option<String>,
    /// A file that contains the secondary secret.
    pub secondary_secret_file: Option<PathBuf>,
    /// The CA that signs the certificates of nodes and operators.
    pub tls_ca: Option<PathBuf>,
    /// The certificate to present.
    pub tls_cert: Option<PathBuf>,
    /// The certificate's private key.
    pub tls_key: Option<PathBuf>,
    /// The name expected in every node's certificate.
    pub tls_domain: Option<String>,
}

/// A failure to load the cluster credentials.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// The secret is set both directly and as a file.
    #[error("--{flag} and --{flag}-file are both set: set only one of them")]
    TwoSecrets {
        /// The secret's flag.
        flag: &'static str,
    },
    /// There is a secondary secret, but none to send.
    #[error("--cluster-secondary-secret is only accepted, never sent: also set --cluster-secret")]
    OnlySecondary,
    /// The secret file cannot be read.
    #[error("cannot read the cluster secret from {}: {source}", path.display())]
    SecretFile {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The secret is malformed.
    #[error("--{flag}: {cause}")]
    Secret {
        /// The secret's flag.
        flag: &'static str,
        /// What is wrong with it.
        cause: MalformedSecret,
    },
    /// Only some of the three TLS files are set.
    #[error(
        "--cluster-tls-ca, --cluster-tls-cert and --cluster-tls-key must be used together: set all or none"
    )]
    TlsInPart,
    /// The TLS files cannot be loaded.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

impl CredentialSource {
    /// Reads and validates the credentials.
    ///
    /// # Errors
    /// The secret is set twice or is malformed, the TLS settings are incomplete, or a file is unreadable or invalid.
    pub fn load(&self) -> Result<Credentials, CredentialsError> {
        let primary = load_secret(
            "cluster-secret",
            self.secret.as_deref(),
            self.secret_file.as_deref(),
        )?;
        let secondary = load_secret(
            "cluster-secondary-secret",
            self.secondary_secret.as_deref(),
            self.secondary_secret_file.as_deref(),
        )?;
        let secret = match (primary, secondary) {
            (Some(primary), Some(secondary)) => Some(primary.with_secondary(secondary)),
            (None, Some(_)) => return Err(CredentialsError::OnlySecondary),
            (primary, None) => primary,
        };
        let files = match (&self.tls_ca, &self.tls_cert, &self.tls_key) {
            (Some(ca), Some(cert), Some(key)) => Some(TlsFiles {
                ca: ca.clone(),
                cert: cert.clone(),
                key: key.clone(),
                domain: self.tls_domain.clone(),
            }),
            (None, None, None) => None,
            _ => return Err(CredentialsError::TlsInPart),
        };
        Ok(Credentials::load(secret, files.as_ref())?)
    }
}

/// Reads UTF-8 or UTF-16. A UTF-8 byte order mark is left to [`ClusterSecret`], which needs it for older nodes.
fn read_secret(path: &Path) -> std::io::Result<String> {
    let bytes = std::fs::read(path)?;
    if bytes.starts_with("\u{feff}".as_bytes()) {
        return String::from_utf8(bytes).map_err(std::io::Error::other);
    }
    text::decode_owned(bytes).map_err(std::io::Error::other)
}

fn load_secret(
    flag: &'static str,
    value: Option<&str>,
    file: Option<&Path>,
) -> Result<Option<ClusterSecret>, CredentialsError> {
    let text = match (value, file) {
        (Some(_), Some(_)) => return Err(CredentialsError::TwoSecrets { flag }),
        (Some(secret), None) => secret.to_owned(),
        (None, Some(path)) => read_secret(path).map_err(|source| CredentialsError::SecretFile {
            path: path.to_owned(),
            source,
        })?,
        (None, None) => return Ok(None),
    };
    text.parse()
        .map(Some)
        .map_err(|cause| CredentialsError::Secret { flag, cause })
}
