//! Versions and files of packages: from memory, from the cluster, or else from their registries.

use std::sync::Arc;

use futures::future::OptionFuture;
use tokio::sync::Semaphore;
use tokio::time::{Duration, Instant};
use url::Url;

use super::cache::Cache;
use super::catalog::{Catalog, Dist, Release};
use super::client::{Client, host};
use super::error::Error;
use super::integrity::Integrity;
use super::shared::{Shared, SharedId};
use super::unpack::{Damage, Unpacked, unpack};
use super::wanted::{Id, Wanted};
use crate::config::{NetConfig, PackagesConfig};
use crate::outside::net::Net;

/// For so long a list of versions is believed that has one which will do.
const FRESH: Duration = Duration::from_secs(300);
/// Downloads of all runs at once; one run has half of them at most.
const DOWNLOADS_MAX: usize = 2 * AT_ONCE;
pub const AT_ONCE: usize = 8;
/// Downloads that are taken apart at once: each takes a processor, and the memory of all its files.
const READERS_MAX: usize = 2;

pub struct Registry {
    pub config: Arc<PackagesConfig>,
    client: Client,
    catalogs: Cache<Catalog>,
    files: Cache<Unpacked>,
    shared: Option<Shared>,
    downloads: Semaphore,
    readers: Arc<Semaphore>,
}

impl Registry {
    pub fn new(
        config: &PackagesConfig,
        of_code: &NetConfig,
        net: Net,
        shared: Option<Shared>,
    ) -> Self {
        let config = Arc::new(config.clone());
        // The last quarter is that of prepared imports.
        let quarter = config.cache_bytes_max / 4;
        Self {
            client: Client::new(Arc::clone(&config), of_code, net),
            catalogs: Cache::new(quarter),
            files: Cache::new(2 * quarter),
            shared,
            downloads: Semaphore::new(DOWNLOADS_MAX),
            readers: Arc::new(Semaphore::new(READERS_MAX)),
            config,
        }
    }

    /// The version that is meant. While the registry fails, what it said last counts.
    pub async fn choose(&self, wanted: &Wanted) -> Result<(Id, Release), Error> {
        let name = &wanted.name;
        let known = self.catalogs.get(name);
        let fresh = known
            .as_ref()
            .filter(|it| it.fetched + FRESH > Instant::now());
        if let Some(chosen) = fresh.and_then(|it| it.choose(wanted).ok()) {
            return Ok(chosen);
        }
        match self
            .catalogs
            .fill(name, Box::pin(self.fetch_catalog(name)))
            .await
        {
            Ok(catalog) => catalog.choose(wanted),
            Err(error) if error.is_passing() => {
                known.and_then(|it| it.choose(wanted).ok()).ok_or(error)
            }
            Err(error) => Err(error),
        }
    }

    /// The files of a version, and the hash that their archive has been checked against.
    pub async fn files(&self, id: &Id, dist: &Dist) -> Result<(Arc<Unpacked>, String), Error> {
        let integrity = Integrity::of(dist).ok_or_else(|| Error::NoIntegrity {
            package: id.to_string(),
        })?;
        let text = integrity.text();
        let key = key(id, &text);
        if let Some(files) = self.files.get(&key) {
            return Ok((files, text));
        }
        let fetch = Box::pin(async {
            let kept = self.shared.as_ref().map(|it| it.get(SharedId::of(&key)));
            let files = match OptionFuture::from(kept).await.flatten() {
                Some(files) => files,
                None => self.fetch_files(id, dist, integrity).await?,
            };
            let bytes = files.bytes;
            Ok((files, bytes))
        });
        Ok((self.files.fill(&key, fetch).await?, text))
    }

    /// Has the cluster keep what [`Self::files`] has given.
    pub fn share(&self, id: &Id, files: &Arc<Unpacked>, integrity: &str) {
        if let Some(shared) = &self.shared {
            shared.offer(SharedId::of(&key(id, integrity)), files);
        }
    }

    async fn fetch_catalog(&self, name: &str) -> Result<(Catalog, u64), Error> {
        let registry = self.of(name)?;
        let read = |json: &[u8]| Some((Catalog::parse(json)?, json.len() as u64));
        let catalog = self
            .download(registry, &name.replace('/', "%2f"), name, read)
            .await?;
        catalog.ok_or_else(|| Error::Nonsense {
            package: name.to_owned(),
            host: host(registry),
            why: "is no list of versions",
        })
    }

    async fn fetch_files(
        &self,
        id: &Id,
        dist: &Dist,
        integrity: Integrity,
    ) -> Result<Unpacked, Error> {
        let registry = self.of(&id.name)?;
        let (package, bytes_max) = (id.to_string(), self.config.bytes_max);
        let read = move |archive: &[u8]| {
            if !integrity.matches(archive) {
                return Err(Error::Integrity {
                    package,
                    expected: integrity.text(),
                });
            }
            unpack(archive, bytes_max).map_err(|source| match source {
                Damage::Large => Error::Large {
                    package,
                    mb: bytes_max >> 20,
                },
                source => Error::Archive { package, source },
            })
        };
        let address = mirrored(registry, &id.name, &dist.tarball);
        let address = address.as_ref().unwrap_or(&dist.tarball);
        let files = self
            .download(registry, address, &id.to_string(), read)
            .await??;
        let bytes = files.bytes;
        tracing::info!(package = %id, bytes, registry = host(registry), "a package was fetched");
        Ok(files)
    }

    async fn download<T: Send + 'static>(
        &self,
        registry: &Url,
        address: &str,
        package: &str,
        read: impl FnOnce(&[u8]) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let _download = self.downloads.acquire().await;
        let bytes = self.client.get(registry, address, package).await?;
        let reader = Arc::clone(&self.readers).acquire_owned().await;
        let read = tokio::task::spawn_blocking(move || {
            // The thread goes on when the run has ended, so the place is the thread's.
            let _reader = reader;
            read(&bytes)
        });
        read.await.map_err(|_| Error::Stopping)
    }

    fn of(&self, name: &str) -> Result<&Url, Error> {
        self.config
            .registry_of(name)
            .ok_or_else(|| Error::NoRegistry {
                name: name.to_owned(),
            })
    }
}

fn key(id: &Id, integrity: &str) -> String {
    format!("{id} {integrity}")
}

/// A plain mirror hands on the addresses of the registry behind it. It has those archives itself, at the usual path.
fn mirrored(registry: &Url, name: &str, tarball: &str) -> Option<String> {
    let url = Url::parse(tarball).ok()?;
    let path = url.path().strip_prefix('/')?;
    let is_usual = path.strip_prefix(name)?.starts_with("/-/") && url.query().is_none();
    (is_usual && url.origin() != registry.origin()).then(|| path.to_owned())
}
