//! Settings for blob storage and the S3 bucket.

use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::config::range::Range;
use crate::config::{Error, Settings};

const DAY_SECS: u64 = 86_400;
const CACHE_MB_MAX: u64 = 8 << 10;
/// Earlier versions wait three times this interval, regardless of the interval recorded in the claim.
const CLAIM_SECS_MAX: u64 = 5;

/// Blob storage and its maintenance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlobsConfig {
    /// How often a node verifies its blobs and fetches missing ones.
    pub check_period: Duration,
    /// Which voters hold each blob if there is no bucket.
    pub copies: BlobCopies,
    /// The bucket that stores the blobs. Without one, they are stored in the nodes' data directories.
    pub bucket: Option<BucketConfig>,
}

/// How blobs are stored without a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct BlobsTable {
    /// With `all`, this voter fetches every blob in the background. With `majority`, it maintains only the copies that
    /// a majority needs. Default: `all`.
    copies: Option<BlobCopies>,
}

/// Which voters hold each blob.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum BlobCopies {
    /// Every voter.
    #[default]
    All,
    /// At least a majority of the voters.
    Majority,
}

/// An S3 bucket and this node's cache of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketConfig {
    /// The bucket's name.
    pub name: String,
    /// The prefix of all object keys. It is empty or ends with a slash.
    pub prefix: String,
    /// The blob cache directory, or `None` to use the data directory.
    pub cache_directory: Option<PathBuf>,
    /// Maximum size of the blob cache, in bytes.
    pub cache_bytes_max: u64,
    /// How often the log is archived to the bucket.
    pub archive_period: Duration,
    /// When a write is acknowledged. `None` leaves that to the number of voters.
    pub durability: Option<S3Durability>,
    /// How often the cluster renews its claim on the bucket.
    pub claim_period: Duration,
}

/// When a write is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum S3Durability {
    /// Once a majority of nodes has it. The bucket receives it within one archive interval.
    Period,
    /// Once it is also in the bucket.
    Commit,
}

impl BlobsConfig {
    /// Applies the defaults and validates the settings.
    pub(in crate::config) fn new(settings: &Settings) -> Result<Self, Error> {
        let check_secs = settings.blob_check_secs.unwrap_or(3600);
        Range("blob-check-secs", 1, 30 * DAY_SECS, "seconds").check(check_secs)?;
        Ok(Self {
            check_period: Duration::from_secs(check_secs),
            copies: settings
                .blobs
                .and_then(|table| table.copies)
                .unwrap_or_default(),
            bucket: bucket(settings)?,
        })
    }
}

fn bucket(settings: &Settings) -> Result<Option<BucketConfig>, Error> {
    let cache_mb = settings.cache_mb_max.unwrap_or(CACHE_MB_MAX);
    Range("cache-mb-max", 1, 1 << 30, "MiB").check(cache_mb)?;
    let archive_ms = settings.s3_archive_ms.unwrap_or(1000);
    Range("s3-archive-ms", 100, 3_600_000, "milliseconds").check(archive_ms)?;
    let claim_secs = settings.s3_claim_secs.unwrap_or(CLAIM_SECS_MAX);
    Range("s3-claim-secs", 1, CLAIM_SECS_MAX, "seconds").check(claim_secs)?;
    let Some(name) = settings.s3_bucket.clone().filter(|name| !name.is_empty()) else {
        let needs = [
            ("s3-prefix", settings.s3_prefix.is_some()),
            ("s3-durability", settings.s3_durability.is_some()),
            ("s3-archive-ms", settings.s3_archive_ms.is_some()),
            ("s3-claim-secs", settings.s3_claim_secs.is_some()),
            ("cache-dir", settings.cache_dir.is_some()),
            ("cache-mb-max", settings.cache_mb_max.is_some()),
        ];
        return match needs.into_iter().find(|(_, is_set)| *is_set) {
            Some((flag, _)) => Err(Error::Needs {
                flag,
                other: "s3-bucket",
            }),
            None => Ok(None),
        };
    };
    if settings.stateless == Some(true) {
        return Err(Error::Against {
            flag: "stateless",
            other: "s3-bucket",
            advice: "a stateless server has no sessions to store in a bucket",
        });
    }
    let prefix = settings.s3_prefix.as_deref().unwrap_or_default();
    let prefix = prefix.trim_matches('/');
    Ok(Some(BucketConfig {
        name,
        prefix: if prefix.is_empty() {
            String::new()
        } else {
            format!("{prefix}/")
        },
        cache_directory: settings.cache_dir.clone(),
        cache_bytes_max: cache_mb << 20,
        archive_period: Duration::from_millis(archive_ms),
        durability: settings.s3_durability,
        claim_period: Duration::from_secs(claim_secs),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_flags_have_defaults_and_require_bucket() {
        let nothing = BlobsConfig::new(&Settings::default()).expect("valid settings");
        assert_eq!(nothing.bucket, None);
        let settings = Settings {
            s3_bucket: Some("heaps".to_owned()),
            s3_prefix: Some("/a/b/".to_owned()),
            ..Settings::default()
        };
        let bucket = BlobsConfig::new(&settings).expect("valid settings").bucket;
        let bucket = bucket.expect("a bucket is configured");
        assert_eq!(bucket.prefix, "a/b/");
        assert_eq!(bucket.cache_bytes_max, 8 << 30);
        let lonely = Settings {
            cache_dir: Some("cache".into()),
            ..Settings::default()
        };
        let error = BlobsConfig::new(&lonely).expect_err("no bucket");
        assert!(matches!(
            error,
            Error::Needs {
                flag: "cache-dir",
                ..
            }
        ));
        let against = Settings {
            stateless: Some(true),
            ..settings
        };
        let error = BlobsConfig::new(&against).expect_err("the flags conflict");
        assert!(matches!(error, Error::Against { .. }));
    }
}
