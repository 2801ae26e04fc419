//! Obtains and verifies wheels and index pages. Files that the node or the cluster already has are not downloaded.

use std::fs::File;
use std::io::{self, Read as _};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use base::erased::{boxed, spawn_blocking};
use cluster::node::Cluster;
use common::caller::Owner;
use common::config::PythonConfig;
use common::util::hex;
use runs::packages::{Cache, DownloadError, Downloader, PackageFiles, SharedId, SharedPackages};
use runs::run::PythonProgress;
use runs::workspace::{PackSpool, SpooledPack};
use sha2::{Digest as _, Sha256};
use storage::BlobId;
use stored_data::blobs::{Blobs, Pack, PackEncoding};
use tokio::sync::watch;
use url::Url;

use super::distribution::{Archive, UnstoredPacks, Wheel};
use super::error::Error;
use super::index::{Platform, WheelLink, WheelMetadata, usable_wheels};

/// How long a project's page is used without asking the index again.
const PAGE_TTL: Duration = Duration::from_secs(300);

/// The configured sources, and caches of what they have supplied.
pub struct Sources {
    pub config: PythonConfig,
    pub downloader: Downloader,
    pub spool: PackSpool,
    pub progress: PythonProgress,
    /// The wheels of the second template, which code gets without a download.
    pub preloaded_wheels: watch::Sender<Vec<Wheel>>,
    pages: Cache<Page>,
    /// By file name and hash.
    wheels: Cache<WheelFile, Error>,
    /// Unset in a process without sessions.
    storage: OnceLock<(Blobs, SharedPackages)>,
    /// The packs of the templates of a process without sessions.
    local_packs: Mutex<UnstoredPacks>,
}

/// A wheel that could be downloaded.
pub struct Candidate {
    pub version: String,
    pub file_name: String,
    pub sha256: String,
    /// Its place in the index. Without one, it is looked for among Pyodide's wheels.
    pub url: Option<Url>,
}

/// A verified wheel.
pub struct WheelFile {
    pub files: Arc<PackageFiles>,
    pub sha256: [u8; 32],
    pub metadata: WheelMetadata,
    shared_id: SharedId,
}

/// The usable wheels of one project.
pub struct Page {
    pub links: Vec<WheelLink>,
    pub url: Url,
    fetched: Instant,
}

impl Sources {
    pub fn new(
        config: PythonConfig,
        downloader: Downloader,
        spool: PackSpool,
        progress: PythonProgress,
    ) -> Self {
        let cache_bytes_max = config.downloads.cache_bytes_max;
        Self {
            config,
            downloader,
            spool,
            progress,
            preloaded_wheels: watch::Sender::default(),
            pages: Cache::new(cache_bytes_max / 16),
            wheels: Cache::new(cache_bytes_max / 2),
            storage: OnceLock::new(),
            local_packs: Mutex::default(),
        }
    }

    /// Enables reading templates' files, and the cluster's package cache.
    pub fn attach(&self, cluster: Cluster, blobs: Blobs) {
        let bytes_max = self.config.downloads.kept_bytes_max;
        self.storage.get_or_init(|| {
            (
                blobs.clone(),
                SharedPackages::start(cluster, blobs, bytes_max),
            )
        });
    }

    /// Returns `None` if there is no index, or it lacks the project. An outdated page bridges an outage.
    #[boxed]
    pub async fn page(
        &self,
        owner: &Owner,
        name: &str,
        platform: &Platform,
    ) -> Result<Option<Arc<Page>>, Error> {
        let Some(index) = &self.config.index else {
            return Ok(None);
        };
        let known = self.pages.get(name);
        if known
            .as_ref()
            .is_some_and(|page| page.fetched.elapsed() < PAGE_TTL)
        {
            return Ok(known);
        }
        let fetch = async {
            let (html, url) = self.downloader.page(owner, index, name).await?;
            let bytes = html.len() as u64;
            let name = name.to_owned();
            let platform = platform.clone();
            let parse = move || usable_wheels(&String::from_utf8_lossy(&html), &name, &platform);
            let links = spawn_blocking(parse)
                .await
                .map_err(|_| DownloadError::Stopping)?;
            Ok((
                Page {
                    links,
                    url,
                    fetched: Instant::now(),
                },
                bytes,
            ))
        };
        match self.pages.fill(name, fetch).await {
            Err(DownloadError::NotFound { .. }) => Ok(None),
            Err(error) if error.is_transient() && known.is_some() => Ok(known),
            page => Ok(Some(page?)),
        }
    }

    /// Obtains a wheel from memory, from `stored`, from the cluster's cache, or else from its source.
    #[boxed]
    pub async fn wheel(
        &self,
        owner: &Owner,
        candidate: &Candidate,
        stored: &[Wheel],
    ) -> Result<Arc<WheelFile>, Error> {
        let key = candidate.cache_key();
        if let Some(file) = self.wheels.get(&key) {
            return Ok(file);
        }
        let shared_id = SharedId::of(&key);
        let fetch = async {
            let contents = match self.cluster_copy(candidate, shared_id, stored).await {
                Some(contents) => contents,
                None => self.download(owner, candidate).await?,
            };
            let bytes = contents.len() as u64;
            let file = candidate.file_name.clone();
            let expected = candidate.sha256.clone();
            let spool = self.spool.clone();
            let verify = move || WheelFile::verify(file, contents, expected, shared_id, &spool);
            Ok((spawn_blocking(verify).await??, bytes))
        };
        self.wheels.fill(&key, fetch).await
    }

    /// Returns the contents of a wheel that the node or the cluster has verified, if it begins with this pack.
    #[boxed]
    pub async fn known_wheel(
        &self,
        candidate: &Candidate,
        first_pack: BlobId,
        stored: &[Wheel],
    ) -> Option<Vec<u8>> {
        let key = candidate.cache_key();
        let files = match self.wheels.get(&key) {
            Some(wheel) => Arc::clone(&wheel.files),
            None => Arc::new(
                self.cluster_files(candidate, SharedId::of(&key), stored)
                    .await?,
            ),
        };
        if files.packs.first()?.id != first_pack {
            return None;
        }
        let file = candidate.file_name.clone();
        spawn_blocking(move || files.read(&file)).await.ok()?
    }

    /// The cluster's package cache, in a process with sessions.
    pub fn cluster_cache(&self) -> Option<&SharedPackages> {
        self.storage.get().map(|(_, shared)| shared)
    }

    /// Offers a wheel that no template has to the cluster's cache.
    pub fn share(&self, wheel: &WheelFile) {
        if let Some((_, shared)) = self.storage.get() {
            shared.offer(wheel.shared_id, &wheel.files);
        }
    }

    /// Keeps the packs of a layer that is not stored in a cluster, and returns those of all such layers.
    pub async fn retain_packs(&self, packs: &[Pack]) -> Result<Vec<SpooledPack>, Error> {
        let packs = packs.to_vec();
        let spool = self.spool.clone();
        let put = move || {
            packs
                .iter()
                .map(|pack| spool.put(pack))
                .collect::<io::Result<Vec<_>>>()
        };
        let spooled = spawn_blocking(put)
            .await?
            .map_err(|error| DownloadError::Disk {
                package: "pyodide".to_owned(),
                kind: error.kind(),
            })?;
        let mut local = self.local_packs();
        local.extend(spooled.into_iter().map(|pack| (pack.id, pack)));
        Ok(local.values().cloned().collect())
    }

    fn local_packs(&self) -> MutexGuard<'_, UnstoredPacks> {
        self.local_packs
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads a template's archive. Returns `None` on any failure, because the configured source is the fallback.
    pub async fn stored_files(&self, archive: &Archive) -> Option<PackageFiles> {
        let Some((blobs, _)) = self.storage.get() else {
            let local = self.local_packs();
            let packs = archive.packs.iter().map(|(id, _)| local.get(id).cloned());
            let packs = packs.collect::<Option<_>>()?;
            return Some(PackageFiles::new(
                packs,
                archive.index_end,
                archive.code_end,
            ));
        };
        let ids = archive.packs.iter().map(|(id, _)| *id).collect();
        PackageFiles::load(blobs, &self.spool, ids, archive.index_end, archive.code_end).await
    }

    async fn cluster_copy(
        &self,
        candidate: &Candidate,
        id: SharedId,
        stored: &[Wheel],
    ) -> Option<Vec<u8>> {
        let files = self.cluster_files(candidate, id, stored).await?;
        let file = candidate.file_name.clone();
        spawn_blocking(move || files.read(&file)).await.ok()?
    }

    async fn cluster_files(
        &self,
        candidate: &Candidate,
        id: SharedId,
        stored: &[Wheel],
    ) -> Option<PackageFiles> {
        match stored.iter().find(|wheel| wheel.sha256 == candidate.sha256) {
            Some(wheel) => self.stored_files(&wheel.archive).await,
            None => Box::pin(self.cluster_cache()?.get(id, &self.spool)).await,
        }
    }

    async fn download(&self, owner: &Owner, candidate: &Candidate) -> Result<Vec<u8>, Error> {
        let file = &candidate.file_name;
        let name = file.split('-').next().unwrap_or(file);
        let _step = self.progress.begin(
            Some(owner),
            format!("Downloading {name} {}", candidate.version),
        );
        let contents = match (&self.config.index, &candidate.url) {
            (Some(index), Some(url)) => {
                self.downloader
                    .file(owner, index, url.as_str(), file)
                    .await?
            }
            _ => match (self.local_file(file).await, &self.config.wheels_url) {
                (Err(error), Some(url)) if error.is_absence() => {
                    self.downloader.file(owner, url, file, file).await?
                }
                (read, _) => read?,
            },
        };
        tracing::info!(file, bytes = contents.len(), "fetched a Python package");
        Ok(contents)
    }

    /// Reads a file of the `runtime` directory. Without that setting, no file is found.
    pub async fn local_file(&self, file: &str) -> Result<Vec<u8>, Error> {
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

impl Candidate {
    fn cache_key(&self) -> String {
        format!("wheel {} {}", self.file_name, self.sha256)
    }
}

impl WheelFile {
    fn verify(
        file: String,
        contents: Vec<u8>,
        expected: String,
        shared_id: SharedId,
        spool: &PackSpool,
    ) -> Result<Self, Error> {
        let sha256: [u8; 32] = Sha256::digest(&contents).into();
        if hex::encode(&sha256) != expected {
            return Err(Error::Integrity { file, expected });
        }
        let metadata = match WheelMetadata::read(&contents) {
            Some(metadata) => metadata,
            // Pyodide's shared libraries are plain archives.
            None if !file.ends_with(".whl") => WheelMetadata::default(),
            None => return Err(Error::InvalidWheel { file }),
        };
        let ranges = [(file.clone(), 0..contents.len() as u64)].into();
        // A wheel is already compressed.
        let store = |contents: &[u8]| spool.put(&Pack::new(contents, PackEncoding::Plain));
        let files =
            PackageFiles::pack_from(io::Cursor::new(contents), ranges, store).map_err(|error| {
                DownloadError::Disk {
                    package: file,
                    kind: error.kind(),
                }
            })?;
        Ok(Self {
            files: Arc::new(files),
            sha256,
            metadata,
            shared_id,
        })
    }
}
