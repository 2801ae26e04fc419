//! `--heap-store`, with which mcp-js selects its storage.

use serde::Deserialize;

use super::{Error, Settings};

/// Where sessions are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum HeapStore {
    /// Nowhere, as with --stateless
    None,
    /// In the data directory
    Dir,
    /// In the bucket of --s3-bucket
    S3,
}

/// Checks the flag against the other storage settings, and translates `none` to `--stateless`.
pub(super) fn apply(settings: &mut Settings) -> Result<(), Error> {
    let Some(store) = settings.heap_store else {
        return Ok(());
    };
    let is_stateless = store == HeapStore::None;
    let has_bucket = settings
        .s3_bucket
        .as_ref()
        .is_some_and(|name| !name.is_empty());
    let reason = if *settings.stateless.get_or_insert(is_stateless) != is_stateless {
        "contradicts --stateless; remove one of them"
    } else if store == HeapStore::S3 && !has_bucket {
        "s3 requires --s3-bucket"
    } else if store != HeapStore::S3 && has_bucket {
        "must be s3 if --s3-bucket is set"
    } else {
        return Ok(());
    };
    Err(Error::HeapStore { reason })
}
