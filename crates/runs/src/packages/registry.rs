//! Provides package versions and files from memory, from the cluster, or else from the package's registry.

use std::sync::Arc;

use base::erased::spawn_blocking;
use common::caller::Owner;
use common::config::{NetConfig, PackagesConfig};
use common::fair_semaphore::FairSemaphore;
use egress::net::Net;
use futures::future::OptionFuture;
use tokio::time::{Duration, Instant};
use url::Url;

use super::cache::Cache;
use super::catalog::{Catalog, Dist, Release};
use super::client::{Client, NPM_MEDIA_TYPES, Request, host};
use super::error::Error;
use super::files::PackageFiles;
use super::integrity::Integrity;
use super::lockfile::LockedHash;
use super::requirement::{Id, Requirement};
use super::shared::{SharedId, SharedPackages};
use super::unpack::{ArchiveError, unpack};
use crate::workspace::PackSpool;

/// How long a cached version list is used without refetching, provided that it has a matching version.
const CATALOG_TTL: Duration = Duration::from_secs(300);
/// Maximum number of concurrent downloads across all runs. One run may use at most half of them.
const DOWNLOADS_MAX: usize = 2 * RUN_DOWNLOADS_MAX;
pub const RUN_DOWNLOADS_MAX: usize = 8;
/// Maximum number of downloads parsed at once. Each uses a CPU core.
const READERS_MAX: usize = 2;
/// Maximum size of a version list. Mirrors without the abbreviated form send over 100 MB for some packages.
const CATALOG_BYTES_MAX: u64 = 256 << 20;
/// Maximum size of an archive as it is sent.
const ARCHIVE_BYTES_MAX: u64 = 64 << 20;
/// Maximum number of allowed package names listed in an error message.
const LISTED_NAMES_MAX: usize = 20;

pub struct Registry {
    pub config: Arc<PackagesConfig>,
    pub client: Client,
    catalogs: Cache<Catalog>,
    files: Cache<PackageFiles>,
    shared: Option<SharedPackages>,
    pub downloads: FairSemaphore,
    readers: FairSemaphore,
}

/// The files of an archive that passed its integrity checks.
pub struct VerifiedPackage {
    pub files: Arc<PackageFiles>,
    /// The hash that the registry reports.
    pub integrity: String,
    shared_id: SharedId,
}

impl Registry {
    pub fn new(
        config: &PackagesConfig,
        of_code: &NetConfig,
        net: Net,
        shared: Option<SharedPackages>,
    ) -> Self {
        for warning in &config.warnings {
            tracing::warn!("{warning}");
        }
        let config = Arc::new(config.clone());
        // The remaining quarter is for prepared imports.
        let quarter = config.cache_bytes_max / 4;
        Self {
            client: Client::new(Arc::clone(&config), of_code, net),
            catalogs: Cache::new(quarter),
            files: Cache::new(2 * quarter),
            shared,
            downloads: FairSemaphore::new(DOWNLOADS_MAX),
            readers: FairSemaphore::new(READERS_MAX),
            config,
        }
    }

    /// Drops the catalogs and packages that no run uses.
    pub fn release_caches(&self) {
        self.catalogs.evict_all();
        self.files.evict_all();
    }

    /// Resolves a requirement to a version. Falls back to a stale version list if the registry fails temporarily.
    pub async fn choose(
        &self,
        owner: &Owner,
        wanted: &Requirement,
    ) -> Result<(Id, Release), Error> {
        let name = &wanted.name;
        let known = self.catalogs.get(name);
        let fresh = known
            .as_ref()
            .filter(|it| it.fetched + CATALOG_TTL > Instant::now());
        if let Some(chosen) = fresh.and_then(|it| it.choose(wanted).ok()) {
            return Ok(chosen);
        }
        let stale = known.and_then(|it| it.choose(wanted).ok());
        // An import that a stale list can serve does not wait for retries.
        let fetch = Box::pin(self.fetch_catalog(owner, name, stale.is_none()));
        match self.catalogs.fill(name, fetch).await {
            Ok(catalog) => catalog.choose(wanted),
            Err(error) if error.is_transient() => stale.ok_or(error),
            Err(error) => Err(error),
        }
    }

    /// The files of a version whose archive matches both the registry's hash and `locked`, the lock file's hash.
    pub async fn files(
        &self,
        owner: &Owner,
        id: &Id,
        dist: &Dist,
        locked: Option<LockedHash<'_>>,
        spool: &PackSpool,
    ) -> Result<VerifiedPackage, Error> {
        let id = &id.with_copy(0);
        let reported = Integrity::of(dist).ok_or_else(|| Error::NoIntegrity {
            package: id.to_string(),
        })?;
        let locked = locked.map(|locked| second_hash(id, locked, &reported));
        let locked = locked.transpose()?.flatten();
        let integrity = reported.text();
        // Caches hold unpacked files, which cannot be hashed again. So the key names every hash that was checked, and a
        // lock file with another algorithm causes one more download.
        let key = match &locked {
            Some((_, locked)) => format!("{id} {integrity} {}", locked.text()),
            None => format!("{id} {integrity}"),
        };
        let shared_id = SharedId::of(&key);
        let files = match self.files.get(&key) {
            Some(files) => files,
            None => {
                let fetch = Box::pin(async {
                    let kept = self
                        .shared
                        .as_ref()
                        .map(|shared| shared.get(shared_id, spool));
                    let files = match OptionFuture::from(kept).await.flatten() {
                        Some(files) => files,
                        None => {
                            self.fetch_files(owner, id, dist, reported, locked, spool.clone())
                                .await?
                        }
                    };
                    let bytes = files.blob_bytes();
                    Ok((files, bytes))
                });
                self.files.fill(&key, fetch).await?
            }
        };
        Ok(VerifiedPackage {
            files,
            integrity,
            shared_id,
        })
    }

    /// Offers files that [`Self::files`] returned for storage in the cluster.
    pub fn share(&self, verified: &VerifiedPackage) {
        if let Some(shared) = &self.shared {
            shared.offer(verified.shared_id, &verified.files);
        }
    }

    async fn fetch_catalog(
        &self,
        owner: &Owner,
        name: &str,
        retries: bool,
    ) -> Result<(Catalog, u64), Error> {
        let registry = self.of(name)?;
        let request = Request {
            registry,
            address: &name.replace('/', "%2f"),
            package: name,
            accept: NPM_MEDIA_TYPES,
            bytes_max: CATALOG_BYTES_MAX,
            retries,
        };
        let catalog = self.download(owner, &request, Catalog::parse).await?;
        let catalog = catalog.ok_or_else(|| Error::Nonsense {
            package: name.to_owned(),
            host: host(registry),
            why: "is not a valid version list",
        })?;
        let bytes = catalog.bytes();
        Ok((catalog, bytes))
    }

    async fn fetch_files(
        &self,
        owner: &Owner,
        id: &Id,
        dist: &Dist,
        integrity: Integrity,
        locked: Option<(&'static str, Integrity)>,
        spool: PackSpool,
    ) -> Result<PackageFiles, Error> {
        let registry = self.of(&id.name)?;
        let (package, bytes_max) = (id.to_string(), self.config.bytes_max);
        let read = move |archive: &[u8]| {
            if !integrity.matches(archive) {
                return Err(Error::Integrity {
                    package,
                    expected: integrity.text(),
                });
            }
            if let Some((file, locked)) = locked.filter(|(_, hash)| !hash.matches(archive)) {
                return Err(Error::Locked {
                    package,
                    file,
                    expected: locked.text(),
                });
            }
            unpack(archive, bytes_max, &spool).map_err(|source| match source {
                ArchiveError::Disk { kind } => Error::Disk { package, kind },
                ArchiveError::Large => Error::Large {
                    package,
                    mb: bytes_max >> 20,
                },
                source => Error::Archive { package, source },
            })
        };
        let address = mirrored(registry, &id.name, &dist.tarball);
        let request = Request {
            registry,
            address: address.as_ref().unwrap_or(&dist.tarball),
            package: &id.to_string(),
            accept: NPM_MEDIA_TYPES,
            bytes_max: ARCHIVE_BYTES_MAX,
            retries: true,
        };
        let files = self.download(owner, &request, read).await??;
        let bytes = files.bytes;
        tracing::info!(package = %id, bytes, registry = host(registry), "fetched a package");
        Ok(files)
    }

    async fn download<T: Send + 'static>(
        &self,
        owner: &Owner,
        request: &Request<'_>,
        read: impl FnOnce(&[u8]) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let _download = self.downloads.acquire(owner).await;
        let (download, _) = self.client.get(request).await?;
        let reader = self.readers.acquire(owner).await;
        let read = spawn_blocking(move || {
            // The thread keeps running if the run ends, so it has to own the permit.
            let (_reader, download) = (reader, download);
            read(&download.bytes)
        });
        read.await.map_err(|_| Error::Stopping)
    }

    /// Fails unless the operator allows code to choose this package.
    pub fn check_allowed(&self, name: &str) -> Result<(), Error> {
        if self.config.allows(name) {
            return Ok(());
        }
        let names = &self.config.allowed;
        let allowed = match names.len() {
            ..=LISTED_NAMES_MAX => names.join(", "),
            _ => format!("{} and others", names[..LISTED_NAMES_MAX].join(", ")),
        };
        Err(Error::NotAllowed {
            name: name.to_owned(),
            allowed,
        })
    }

    fn of(&self, name: &str) -> Result<&Url, Error> {
        self.config.registry_of(name).ok_or_else(|| {
            let (variable, name) = (self.config.unset_variable_of(name), name.to_owned());
            match variable.cloned() {
                Some(variable) => Error::UnsetVariable { name, variable },
                None => Error::NoRegistry { name },
            }
        })
    }
}

/// The lock file's name and hash, unless checking the registry's hash already proves it.
pub fn second_hash(
    id: &Id,
    LockedHash { file, integrity }: LockedHash<'_>,
    reported: &Integrity,
) -> Result<Option<(&'static str, Integrity)>, Error> {
    let locked = Integrity::parse(integrity).ok_or_else(|| Error::InvalidLockHash {
        package: id.to_string(),
        file,
        integrity: format!("{integrity:.200}"),
    })?;
    match locked.accepts(reported) {
        Some(true) => Ok(None),
        Some(false) => Err(Error::Locked {
            package: id.to_string(),
            file,
            expected: locked.text(),
        }),
        None => Ok(Some((file, locked))),
    }
}

/// Rewrites an archive URL to a path on `registry`. A simple mirror passes on the URLs of its upstream registry, but
/// serves the same archives itself at the standard path.
fn mirrored(registry: &Url, name: &str, tarball: &str) -> Option<String> {
    let url = Url::parse(tarball).ok()?;
    let path = url.path().strip_prefix('/')?;
    let is_usual = path.strip_prefix(name)?.starts_with("/-/") && url.query().is_none();
    (is_usual && url.origin() != registry.origin()).then(|| path.to_owned())
}
