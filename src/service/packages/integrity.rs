//! The hash that an archive has to have.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::catalog::Dist;
use crate::hex;

type Hash = fn(&[u8]) -> Vec<u8>;

const SHA1: Hash = |bytes| <sha1::Sha1 as sha1::Digest>::digest(bytes).to_vec();
/// The strongest first. Old packages have none but the last.
const HASHES: [(&str, Hash); 4] = [
    ("sha512-", sha2::<sha2::Sha512>),
    ("sha384-", sha2::<sha2::Sha384>),
    ("sha256-", sha2::<sha2::Sha256>),
    ("sha1-", SHA1),
];

fn sha2<D: sha2::Digest>(bytes: &[u8]) -> Vec<u8> {
    D::digest(bytes).to_vec()
}

/// The strongest hash that a registry tells of an archive.
pub struct Integrity {
    prefix: &'static str,
    hash: Hash,
    digest: Vec<u8>,
}

impl Integrity {
    pub fn of(dist: &Dist) -> Option<Self> {
        let told = dist.integrity.as_deref().unwrap_or_default();
        let strongest = HASHES.into_iter().find_map(|(prefix, hash)| {
            let digest = told
                .split_whitespace()
                .find_map(|it| it.strip_prefix(prefix))?;
            Some((prefix, hash, digest.split('?').next()?))
        });
        let (prefix, hash, digest) = match strongest {
            Some((prefix, hash, digest)) => (prefix, hash, BASE64_STANDARD.decode(digest).ok()?),
            None => (
                "sha1-",
                SHA1,
                hex::decode::<20>(dist.shasum.as_ref()?)?.to_vec(),
            ),
        };
        (digest.len() <= 64).then_some(Self {
            prefix,
            hash,
            digest,
        })
    }

    pub fn matches(&self, bytes: &[u8]) -> bool {
        (self.hash)(bytes) == self.digest
    }

    /// As lock files have it.
    pub fn text(&self) -> String {
        format!("{}{}", self.prefix, BASE64_STANDARD.encode(&self.digest))
    }
}

/// Whether the hashes of a lock file have one of the kind that an archive was `checked` against, and not that one.
pub fn contradict(locked: &str, checked: &str) -> bool {
    let kind = checked.split_inclusive('-').next().unwrap_or_default();
    let mut alike = locked.split_whitespace().filter(|it| it.starts_with(kind));
    alike.clone().next().is_some() && alike.all(|it| it != checked)
}
