//! Obtains and verifies Pyodide itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::erased::{boxed, spawn_blocking};
use common::config::PYODIDE_VERSION;
use runs::packages::{DownloadError, PackageFiles};
use serde_json::Value;

use super::distribution::Archive;
use super::error::Error;
use super::lock_file::LOCK_FILE;
use super::sources::Sources;

/// The hash of the npm archive of [`PYODIDE_VERSION`].
const PYODIDE_INTEGRITY: &str = "sha512-sK40My6m8tmBUYtYH9au9rXUeh9x0wfahtHdOlGmJxZDsKBGKtP6KznyFB2+u/klbQTdDionR0uaVd176zVQzQ==";
const MANIFEST_FILE: &str = "package.json";
const RUNTIME_FILES: [&str; 6] = [
    MANIFEST_FILE,
    LOCK_FILE,
    "pyodide.mjs",
    "pyodide.asm.mjs",
    "pyodide.asm.wasm",
    "python_stdlib.zip",
];

type Files = BTreeMap<String, Vec<u8>>;

/// Returns the files of Pyodide. `stored` is a template's copy, which saves the download.
#[boxed]
pub async fn files(sources: &Sources, stored: Option<&Archive>) -> Result<Files, Error> {
    let files = if sources.config.runtime.is_some() {
        // The directory comes first, because its lock file describes the wheels beside it.
        match local_files(sources).await {
            Ok(files) => files,
            Err(error) => stored_files(sources, stored).await.ok_or(error)?,
        }
    } else if let Some(files) = stored_files(sources, stored).await {
        files
    } else {
        tracing::info!(version = PYODIDE_VERSION, "downloading Pyodide");
        let _step = sources
            .progress
            .begin(None, format!("Downloading Pyodide {PYODIDE_VERSION}"));
        let download = sources.downloader.npm_package(
            "pyodide",
            PYODIDE_VERSION,
            PYODIDE_INTEGRITY,
            &sources.spool,
        );
        match download.await {
            Err(DownloadError::Locked { .. }) => return Err(Error::RuntimeIntegrity),
            package => select(package?).await?,
        }
    };
    let manifest: Value = serde_json::from_slice(&files[MANIFEST_FILE]).unwrap_or_default();
    match manifest["version"].as_str() {
        Some(PYODIDE_VERSION) => Ok(files),
        Some(other) => Err(Error::RuntimeVersion {
            found: other.to_owned(),
        }),
        None => Err(Error::InvalidRuntime {
            file: MANIFEST_FILE,
        }),
    }
}

async fn stored_files(sources: &Sources, archive: Option<&Archive>) -> Option<Files> {
    select(Arc::new(sources.stored_files(archive?).await?))
        .await
        .ok()
}

pub async fn local_files(sources: &Sources) -> Result<Files, Error> {
    let mut files = Files::new();
    for file in RUNTIME_FILES {
        files.insert(file.to_owned(), sources.local_file(file).await?);
    }
    Ok(files)
}

/// Selects the files that run, so that a download and a directory yield the same packs.
async fn select(package: Arc<PackageFiles>) -> Result<Files, Error> {
    let read = move |file: &'static str| -> Result<_, Error> {
        let contents = package.read(file).ok_or(Error::InvalidRuntime { file })?;
        Ok((file.to_owned(), contents))
    };
    spawn_blocking(move || RUNTIME_FILES.into_iter().map(read).collect()).await?
}
