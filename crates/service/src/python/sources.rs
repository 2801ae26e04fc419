//! Obtains and verifies Pyodide and single wheels. Files that the node or a template already has are not downloaded.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::sync::Arc;

use common::config::{PYODIDE_VERSION, PythonConfig};
use common::erased::{boxed, spawn_blocking};
use common::util::hex;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::distribution::{Archive, Distribution, UnstoredPacks, Wheel};
use super::error::Error;
use super::index::{Platform, Requirement, WheelLink, WheelMetadata, best_wheel};
use super::lock_file::{LOCK_FILE, LockFile, LockedPackage};
use crate::blobs::{Blobs, Pack};
use crate::packages::{DownloadError, Downloader, PackageFiles};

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

/// The configured sources, and what they have supplied. A retry continues where the last attempt failed.
pub struct Sources {
    pub config: Arc<PythonConfig>,
    pub unstored: UnstoredPacks,
    downloader: Downloader,
    downloaded: Vec<Wheel>,
    /// The distributions of templates with this version of Pyodide, and their storage.
    stored: Option<(Vec<Distribution>, Blobs)>,
}

impl Sources {
    pub fn new(config: Arc<PythonConfig>, downloader: Downloader) -> Self {
        Self {
            config,
            unstored: UnstoredPacks::new(),
            downloader,
            downloaded: Vec::new(),
            stored: None,
        }
    }

    /// Prefers the files of these distributions to downloads.
    pub fn reuse(&mut self, mut distributions: Vec<Distribution>, blobs: Blobs) {
        distributions.retain(|distribution| distribution.pyodide == PYODIDE_VERSION);
        self.stored = Some((distributions, blobs));
    }

    pub fn has_stored_distribution(&self) -> bool {
        self.stored
            .as_ref()
            .is_some_and(|(distributions, _)| !distributions.is_empty())
    }

    #[boxed]
    pub async fn runtime(&mut self) -> Result<(Archive, LockFile), Error> {
        let files = if self.config.runtime.is_some() {
            // The directory comes first, because its lock file describes the wheels beside it.
            match self.local_runtime().await {
                Ok(files) => files,
                Err(error) => self.stored_runtime().await.ok_or(error)?,
            }
        } else if let Some(files) = self.stored_runtime().await {
            files
        } else {
            tracing::info!(version = PYODIDE_VERSION, "downloading Pyodide");
            runtime_files(
                self.downloader
                    .npm_package("pyodide", PYODIDE_VERSION)
                    .await?,
            )
            .await?
        };
        let manifest: Value = serde_json::from_slice(&files[MANIFEST_FILE]).unwrap_or_default();
        let version = manifest["version"].as_str().ok_or(Error::InvalidRuntime {
            file: MANIFEST_FILE,
        })?;
        if version != PYODIDE_VERSION {
            return Err(Error::RuntimeVersion {
                found: version.to_owned(),
            });
        }
        let lock = LockFile::parse(&files[LOCK_FILE])?;
        Ok((
            self.pack(format!("python+pyodide@{version}"), files)
                .await?,
            lock,
        ))
    }

    /// Obtains a package of Pyodide's lock file.
    #[boxed]
    pub async fn locked_wheel(
        &mut self,
        name: &str,
        locked: &LockedPackage,
    ) -> Result<Wheel, Error> {
        if let Some(wheel) = self.known_wheel(name, |wheel| wheel.sha256 == locked.sha256) {
            return Ok(wheel);
        }
        let file = &locked.file_name;
        let bytes = match (self.local_file(file).await, &self.config.wheels_url) {
            (
                Err(Error::LocalFile {
                    kind: io::ErrorKind::NotFound,
                    ..
                }),
                Some(url),
            ) => self.downloader.file(url, file, file).await?,
            (read, _) => read?,
        };
        let bytes = verified(bytes, file, &locked.sha256).await?;
        self.add_wheel(name, locked, bytes).await
    }

    /// Obtains a package from the index. `description` names the requirement and its origins in errors.
    #[boxed]
    pub async fn index_wheel(
        &mut self,
        wanted: &Requirement,
        description: String,
        platform: &Platform,
    ) -> Result<Wheel, Error> {
        let name = &wanted.name;
        if let Some(wheel) = self.known_wheel(name, |wheel| wanted.accepts(&wheel.version)) {
            return Ok(wheel);
        }
        let Some(index) = &self.config.index else {
            return Err(Error::NoIndex {
                wanted: description,
            });
        };
        let (html, page_url) = match self.downloader.page(index, name).await {
            Err(DownloadError::NotFound { .. }) => {
                return Err(Error::NoWheel {
                    wanted: description,
                });
            }
            page => page?,
        };
        let wanted = wanted.clone();
        let platform = platform.clone();
        let link =
            spawn_blocking(move || best_wheel(&String::from_utf8_lossy(&html), &wanted, &platform));
        let WheelLink {
            address,
            file_name,
            version,
            sha256,
        } = link.await?.ok_or(Error::NoWheel {
            wanted: description,
        })?;
        let invalid = || Error::InvalidWheel {
            file: file_name.clone(),
        };
        let url = page_url.join(&address).map_err(|_| invalid())?;
        let bytes = self
            .downloader
            .file(index, url.as_str(), &file_name)
            .await?;
        let bytes = verified(bytes, &file_name, &sha256).await?;
        let (metadata, bytes) =
            spawn_blocking(move || (WheelMetadata::read(&bytes), bytes)).await?;
        let WheelMetadata { imports, requires } = metadata.ok_or_else(invalid)?;
        let package = LockedPackage {
            version,
            file_name,
            sha256,
            install_dir: "site".to_owned(),
            imports,
            depends: requires,
        };
        self.add_wheel(name, &package, bytes).await
    }

    pub async fn pack(&mut self, id: String, files: Files) -> Result<Archive, Error> {
        let (archive, packs) = spawn_blocking(move || Archive::pack(id, files)).await?;
        self.unstored
            .extend(packs.into_iter().map(|pack| (pack.id(), pack)));
        Ok(archive)
    }

    fn known_wheel(&self, name: &str, is_suitable: impl Fn(&Wheel) -> bool) -> Option<Wheel> {
        self.stored
            .iter()
            .flat_map(|(distributions, _)| distributions)
            .flat_map(|distribution| &distribution.wheels)
            .chain(&self.downloaded)
            .find(|wheel| wheel.name == name && is_suitable(wheel))
            .cloned()
    }

    async fn add_wheel(
        &mut self,
        name: &str,
        package: &LockedPackage,
        contents: Vec<u8>,
    ) -> Result<Wheel, Error> {
        let bytes = contents.len() as u64;
        let bytes_max = self.config.downloads.bytes_max;
        let earlier_bytes: u64 = self
            .downloaded
            .iter()
            .map(|wheel| wheel.archive.bytes())
            .sum();
        if earlier_bytes + bytes > bytes_max {
            return Err(Error::TooLarge {
                mb: bytes_max >> 20,
            });
        }
        let files = Files::from([(package.file_name.clone(), contents)]);
        let wheel = Wheel {
            archive: self
                .pack(format!("wheel+{name}@{}", package.version), files)
                .await?,
            name: name.to_owned(),
            version: package.version.clone(),
            file_name: package.file_name.clone(),
            sha256: package.sha256.clone(),
            install_dir: package.install_dir.clone(),
            imports: package.imports.clone(),
            depends: Vec::new(),
            requires: package.depends.clone(),
        };
        tracing::info!(
            package = name,
            version = wheel.version,
            bytes,
            "fetched a Python package"
        );
        self.downloaded.push(wheel.clone());
        Ok(wheel)
    }

    /// Returns `None` on any failure, because the configured source is the fallback.
    async fn stored_runtime(&self) -> Option<Files> {
        let (distributions, blobs) = self.stored.as_ref()?;
        let archive = &distributions.first()?.runtime;
        let mut packs = Vec::new();
        for (id, _) in &archive.packs {
            packs.push(Pack::of_blob(*id, Box::pin(blobs.get(*id)).await.ok()?)?);
        }
        let package = PackageFiles::new(packs, archive.index_end, archive.code_end);
        runtime_files(Arc::new(package)).await.ok()
    }

    async fn local_runtime(&self) -> Result<Files, Error> {
        let mut files = Files::new();
        for file in RUNTIME_FILES {
            files.insert(file.to_owned(), self.local_file(file).await?);
        }
        Ok(files)
    }

    /// Reads a file of the `runtime` directory. Without that setting, no file is found.
    async fn local_file(&self, file: &str) -> Result<Vec<u8>, Error> {
        let path = self
            .config
            .runtime
            .as_ref()
            .map(|directory| directory.join(file));
        let bytes_max = self.config.downloads.bytes_max;
        let read = spawn_blocking(move || -> io::Result<Vec<u8>> {
            let mut bytes = Vec::new();
            File::open(path.ok_or(io::ErrorKind::NotFound)?)?
                .take(bytes_max + 1)
                .read_to_end(&mut bytes)?;
            Ok(bytes)
        });
        let bytes = read.await?.map_err(|error| Error::LocalFile {
            file: file.to_owned(),
            kind: error.kind(),
        })?;
        if bytes.len() as u64 > bytes_max {
            return Err(Error::TooLarge {
                mb: bytes_max >> 20,
            });
        }
        Ok(bytes)
    }
}

/// Selects the files that run, so that a download and a directory yield the same packs.
async fn runtime_files(package: Arc<PackageFiles>) -> Result<Files, Error> {
    let read = move |file: &'static str| -> Result<_, Error> {
        Ok((
            file.to_owned(),
            package.read(file).ok_or(Error::InvalidRuntime { file })?,
        ))
    };
    spawn_blocking(move || {
        RUNTIME_FILES
            .into_iter()
            .map(read)
            .collect::<Result<Files, Error>>()
    })
    .await?
}

async fn verified(bytes: Vec<u8>, file: &str, sha256: &str) -> Result<Vec<u8>, Error> {
    let (actual, bytes) =
        spawn_blocking(move || (hex::encode(&Sha256::digest(&bytes)), bytes)).await?;
    if actual != sha256 {
        return Err(Error::Integrity {
            file: file.to_owned(),
            expected: sha256.to_owned(),
        });
    }
    Ok(bytes)
}
