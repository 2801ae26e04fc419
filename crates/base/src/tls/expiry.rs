//! Reads the validity period of a node's certificates.

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::Certificate;

/// A certificate is outside its validity period. The message continues a sentence about the certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValidityError {
    /// The period has ended.
    #[error("has expired (valid until {})", format_time(*.end_secs))]
    Expired {
        /// The end of the period, in Unix seconds.
        end_secs: i64,
    },
    /// The period has not begun.
    #[error("is not yet valid (valid from {})", format_time(*.start_secs))]
    NotYetValid {
        /// The start of the period, in Unix seconds.
        start_secs: i64,
    },
}

fn format_time(unix_secs: i64) -> String {
    jiff::Timestamp::from_second(unix_secs)
        .map_or_else(|_| unix_secs.to_string(), |time| time.to_string())
}

/// A validity period, in Unix seconds.
#[derive(Clone, Copy)]
pub(super) struct Validity {
    start_secs: i64,
    pub end_secs: i64,
    /// From this time on, the approaching end is a problem.
    pub renewal_secs: i64,
}

/// A certificate is overdue for renewal in its last 14 days, or in the last fifth of its lifetime if that is less.
/// Automatic renewals happen when a third is left.
const NOTICE_SECS_MAX: i64 = 14 * 86_400;
const NOTICE_DIVISOR: i64 = 5;

impl Validity {
    fn new(start_secs: i64, end_secs: i64) -> Self {
        let notice_secs = ((end_secs - start_secs) / NOTICE_DIVISOR).min(NOTICE_SECS_MAX);
        Self {
            start_secs,
            end_secs,
            renewal_secs: end_secs - notice_secs,
        }
    }

    /// The period in which a node's chain and any of its CAs are valid. One CA is enough, because the old one stays in
    /// the file during a rotation. See [`chain_error`] for the certificates that this omits.
    pub fn of(chain_pem: &[u8], ca_pem: &[u8]) -> Option<Self> {
        let any_ca = periods(ca_pem).reduce(|left, right| Self {
            start_secs: left.start_secs.min(right.start_secs),
            end_secs: left.end_secs.max(right.end_secs),
            renewal_secs: left.renewal_secs.max(right.renewal_secs),
        });
        let mut chain = periods(chain_pem);
        let leaf = chain.next();
        chain
            .filter(|period| period.error().is_none())
            .chain(leaf)
            .chain(any_ca)
            .reduce(|left, right| Self {
                start_secs: left.start_secs.max(right.start_secs),
                end_secs: left.end_secs.min(right.end_secs),
                renewal_secs: left.renewal_secs.min(right.renewal_secs),
            })
    }

    /// Compares the period with the system clock, as a handshake does.
    pub fn error(self) -> Option<ValidityError> {
        let Self {
            start_secs,
            end_secs,
            ..
        } = self;
        let now_secs = UnixTime::now().as_secs() as i64;
        if now_secs > end_secs {
            return Some(ValidityError::Expired { end_secs });
        }
        (now_secs < start_secs).then_some(ValidityError::NotYetValid { start_secs })
    }
}

/// Why a certificate after the leaf is not valid now. Clients may not need it, as with an old cross-signature of a root.
pub(super) fn chain_error(chain_pem: &[u8]) -> Option<ValidityError> {
    periods(chain_pem).skip(1).find_map(Validity::error)
}

fn periods(pem: &[u8]) -> impl Iterator<Item = Validity> {
    CertificateDer::pem_slice_iter(pem).filter_map(|certificate| period(&certificate.ok()?))
}

fn period(der: &[u8]) -> Option<Validity> {
    let (start_secs, end_secs) = Certificate::parse(der)?.period_secs()?;
    Some(Validity::new(start_secs, end_secs))
}
