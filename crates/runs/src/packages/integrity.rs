//! Parses and verifies the integrity hashes of package archives.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use common::util::hex;

use super::catalog::Dist;

/// Maximum number of alternative digests that are read from one field.
const DIGESTS_MAX: usize = 16;

type Hash = fn(&[u8]) -> Vec<u8>;

const SHA1: Hash = |bytes| <sha1::Sha1 as sha1::Digest>::digest(bytes).to_vec();
/// Supported algorithms, strongest first. Old packages only have SHA-1.
const HASHES: [(&str, Hash); 4] = [
    ("sha512-", sha2::<sha2::Sha512>),
    ("sha384-", sha2::<sha2::Sha384>),
    ("sha256-", sha2::<sha2::Sha256>),
    ("sha1-", SHA1),
];

fn sha2<D: sha2::Digest>(bytes: &[u8]) -> Vec<u8> {
    D::digest(bytes).to_vec()
}

/// The digests of the strongest algorithm in an `integrity` field. An archive must match one of them.
pub struct Integrity {
    prefix: &'static str,
    hash: Hash,
    digests: Vec<Vec<u8>>,
}

impl Integrity {
    /// The hash that a registry reports for an archive.
    pub fn of(dist: &Dist) -> Option<Self> {
        let mut integrity = dist
            .integrity
            .as_deref()
            .and_then(Self::parse)
            .or_else(|| {
                Some(Self {
                    prefix: "sha1-",
                    hash: SHA1,
                    digests: vec![hex::decode::<20>(dist.shasum.as_ref()?)?.to_vec()],
                })
            })?;
        // With a single digest, the text identifies the archive in caches.
        integrity.digests.truncate(1);
        Some(integrity)
    }

    /// Parses a Subresource Integrity string. Returns `None` if it has no valid digest of its strongest known algorithm.
    pub fn parse(text: &str) -> Option<Self> {
        let entries = |prefix: &'static str| {
            text.split_whitespace()
                .filter_map(move |it| it.strip_prefix(prefix))
        };
        let (prefix, hash) = HASHES
            .into_iter()
            .find(|&(prefix, _)| entries(prefix).next().is_some())?;
        let digests: Vec<_> = entries(prefix)
            .filter_map(|entry| BASE64_STANDARD.decode(entry.split('?').next()?).ok())
            .filter(|digest| digest.len() <= 64)
            .take(DIGESTS_MAX)
            .collect();
        (!digests.is_empty()).then_some(Self {
            prefix,
            hash,
            digests,
        })
    }

    pub fn matches(&self, bytes: &[u8]) -> bool {
        self.digests.contains(&(self.hash)(bytes))
    }

    /// Whether every archive that matches `other` also matches this. Unknown if the algorithms differ.
    pub fn accepts(&self, other: &Self) -> Option<bool> {
        (self.prefix == other.prefix)
            .then(|| other.digests.iter().all(|it| self.digests.contains(it)))
    }

    /// Formats the digests as a lock file's `integrity` field.
    pub fn text(&self) -> String {
        let entry = |digest: &Vec<u8>| format!("{}{}", self.prefix, BASE64_STANDARD.encode(digest));
        self.digests.iter().map(entry).collect::<Vec<_>>().join(" ")
    }
}
