//! Builds a TLS configuration from PEM files, and rebuilds it when they change.
//!
//! New connections use the new configuration, and open ones are unaffected.

use std::fs;
use std::path::Path;
use std::sync::OnceLock;

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::sync::watch;

use super::error::{FILE_BYTES_MAX, TlsError};
use super::expiry::{Validity, ValidityError, chain_error};

/// The files of one TLS configuration.
pub(super) trait PemFiles {
    type Config: Clone;

    fn cert_path(&self) -> &Path;
    fn key_path(&self) -> &Path;
    fn ca_path(&self) -> Option<&Path>;
    fn build(&self, contents: &PemContents) -> Result<Self::Config, TlsError>;
    /// Verifies the chain as the other side of a connection to `host` would.
    fn verify(&self, contents: &PemContents, host: Option<&str>) -> Result<(), rustls::Error>;
}

/// The contents of the files. `ca` is empty if there is no such file.
#[derive(PartialEq, Eq)]
pub(super) struct PemContents {
    pub ca: Vec<u8>,
    cert: Vec<u8>,
    key: Vec<u8>,
}

impl PemContents {
    fn read(files: &impl PemFiles) -> Result<Self, TlsError> {
        Ok(Self {
            ca: files.ca_path().map(read).transpose()?.unwrap_or_default(),
            cert: read(files.cert_path())?,
            key: read(files.key_path())?,
        })
    }

    pub fn chain(&self) -> Result<Vec<CertificateDer<'static>>, pem::Error> {
        let chain: Vec<_> = CertificateDer::pem_slice_iter(&self.cert).collect::<Result<_, _>>()?;
        if chain.is_empty() {
            return Err(pem::Error::NoItemsFound);
        }
        Ok(chain)
    }

    pub fn key(&self) -> Result<PrivateKeyDer<'static>, pem::Error> {
        PrivateKeyDer::from_pem_slice(&self.key)
    }
}

/// The configuration from the last valid contents of the files.
pub(super) struct ReloadableConfig<F: PemFiles> {
    pub files: F,
    current: watch::Sender<Version<F::Config>>,
    /// The host name or address that the other side connects to, if it is known.
    pub host: OnceLock<String>,
    /// Why the files on disk are not in use.
    reload_failure: watch::Sender<Option<String>>,
}

/// The state of one port's certificates.
#[derive(Clone, Debug, Default)]
pub struct CertificateHealth {
    /// The seconds until the certificates in use are overdue for renewal, which is negative afterwards.
    pub renewal_in_secs: Option<i64>,
    /// Why the files on disk are not in use. A restart would load them.
    pub reload_failure: Option<String>,
    /// Why the other side of a connection rejects the certificate in use.
    pub rejection: Option<String>,
    /// Why a certificate after the leaf is not valid now.
    pub chain_error: Option<ValidityError>,
}

struct Version<C> {
    contents: PemContents,
    validity: Option<Validity>,
    config: C,
}

impl<C> Version<C> {
    fn new(files: &impl PemFiles<Config = C>, contents: PemContents) -> Result<Self, TlsError> {
        Ok(Self {
            config: files.build(&contents)?,
            validity: Validity::of(&contents.cert, &contents.ca),
            contents,
        })
    }

    fn expires_in_secs(&self) -> Option<i64> {
        Some(self.validity?.end_secs - (crate::clock::now_ms() / 1000) as i64)
    }

    fn validity_error(&self) -> Option<ValidityError> {
        self.validity?.error()
    }
}

impl<F: PemFiles> ReloadableConfig<F> {
    /// Reads and validates the files.
    pub fn load(files: F) -> Result<Self, TlsError> {
        if CryptoProvider::get_default().is_none() {
            // An error means that another thread installed a provider first.
            let _ = aws_lc_rs::default_provider().install_default();
        }
        let version = Version::new(&files, PemContents::read(&files)?)?;
        Ok(Self {
            files,
            current: watch::Sender::new(version),
            host: OnceLock::new(),
            reload_failure: watch::Sender::default(),
        })
    }

    /// Reloads the files and returns whether they changed. On error, the previous configuration stays in use.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let outcome = self.replace_if_changed();
        self.reload_failure
            .send_replace(outcome.as_ref().err().map(TlsError::to_string));
        outcome
    }

    fn rejection(&self, version: &Version<F::Config>) -> Option<TlsError> {
        let cause = self
            .files
            .verify(&version.contents, self.host.get().map(String::as_str))
            .err()?;
        Some(TlsError::Rejected {
            path: self.files.cert_path().to_owned(),
            cause: Box::new(cause),
        })
    }

    pub fn keep_host(&self, host: &str) {
        if self
            .files
            .verify(&self.current.borrow().contents, Some(host))
            .is_ok()
        {
            self.host.get_or_init(|| host.to_owned());
        }
    }

    pub fn health(&self) -> CertificateHealth {
        let current = self.current.borrow();
        let now_secs = (crate::clock::now_ms() / 1000) as i64;
        CertificateHealth {
            renewal_in_secs: current
                .validity
                .map(|validity| validity.renewal_secs - now_secs),
            reload_failure: self.reload_failure.borrow().clone(),
            // An expiry is reported separately.
            rejection: self
                .rejection(&current)
                .filter(|_| current.validity_error().is_none())
                .map(|error| error.to_string()),
            chain_error: chain_error(&current.contents.cert),
        }
    }

    fn replace_if_changed(&self) -> Result<bool, TlsError> {
        let contents = PemContents::read(&self.files)?;
        if self.current.borrow().contents == contents {
            return Ok(false);
        }
        let version = Version::new(&self.files, contents)?;
        if let Some(cause) = version.validity_error()
            && self.validity_error().is_none()
        {
            let path = self.files.cert_path().to_owned();
            return Err(TlsError::NotCurrent { path, cause });
        }
        if let Some(error) = self.rejection(&version)
            && self.rejection(&self.current.borrow()).is_none()
        {
            return Err(error);
        }
        self.current.send_replace(version);
        Ok(true)
    }

    pub fn config(&self) -> F::Config {
        self.current.borrow().config.clone()
    }

    /// Why the certificates in use are not valid now.
    pub fn validity_error(&self) -> Option<ValidityError> {
        self.current.borrow().validity_error()
    }

    /// The seconds until the certificates in use expire, which is negative afterwards.
    pub fn expires_in_secs(&self) -> Option<i64> {
        self.current.borrow().expires_in_secs()
    }
}

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    let failed = |source| TlsError::Read {
        path: path.to_owned(),
        source,
    };
    let bytes = fs::metadata(path).map_err(failed)?.len();
    if bytes > FILE_BYTES_MAX {
        return Err(TlsError::TooLarge {
            path: path.to_owned(),
            bytes,
        });
    }
    Ok(without_byte_order_marks(&fs::read(path).map_err(failed)?))
}

/// Removes the marks that some editors put at the start of a PEM file, and so of each part of a concatenated one.
pub fn without_byte_order_marks(pem: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(pem)
        .replace('\u{feff}', "")
        .into_bytes()
}
