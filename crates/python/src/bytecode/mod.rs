//! Compiles the modules of each wheel, and of the standard library, after their first use. See `DESIGN.md`.
//!
//! A request only names its archive. The contents come from the node's verified copy, so nothing that a run has
//! produced enters the cache.

mod compiler;

use std::io::{self, Cursor};
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::{boxed, spawn_blocking};
use base::jobs::Jobs;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use common::config::PYODIDE_VERSION;
use common::util::hex;
use runs::packages::{Cache, PackageFiles, SharedId};
use runs::workspace::Workspace;
use serde::{Deserialize, Serialize};
use storage::BlobId;
use stored_data::blobs::{Pack, PackEncoding};
use supervisor::{RunLimits, Workers};
use tokio::sync::mpsc;
use tokio::time::timeout;

use self::compiler::{Compiler, CompilerError};
use super::sources::{Candidate, Sources};
use super::supply::Supply;

const STANDARD_LIBRARY_FILE: &str = "python_stdlib.zip";
const BUNDLE_FILE: &str = "bytecode";
/// The modules that do not fit are left out. SymPy, the largest of the default packages, needs 9 MiB.
const BUNDLE_BYTES_MAX: u64 = 32 << 20;
/// With less memory for bundles, the node would keep compiling those that it has evicted.
const CACHE_BYTES_MIN: u64 = 4 << 20;
const ARCHIVE_BYTES_MAX: usize = 64 << 20;
/// A job that does not fit is requested again by the next run that needs it.
const JOBS_MAX: usize = 64;
const RETRY_DELAY: Duration = Duration::from_secs(600);
/// How long an import waits for a bundle from the cluster's cache.
const LOAD_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the compiler's process waits for the next job. A conversation imports its packages over several runs.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// A wheel, or the standard library within Pyodide's archive, as a worker names it.
#[derive(Deserialize)]
pub struct SourceArchive {
    file_name: String,
    integrity: String,
    /// The archive's first pack.
    pack: BlobId,
}

/// Where a worker finds a bundle.
#[derive(Serialize)]
pub struct BundleLocation {
    /// Each pack and the size of its contents.
    packs: Vec<(BlobId, usize)>,
    /// The bundle's offset in the concatenated packs.
    start: usize,
}

/// A node's bundles. A background task compiles one at a time, and stops when this is dropped.
pub struct BytecodeCache {
    store: Arc<Store>,
    jobs: mpsc::Sender<Job>,
}

struct Store {
    sources: Arc<Sources>,
    entries: Cache<Entry, ()>,
    bytes_max: u64,
}

enum Entry {
    Compiled(Arc<PackageFiles>),
    /// The job is waiting, is running or has failed.
    Requested(Instant),
}

struct Job {
    source: SourceArchive,
    supply: Arc<Supply>,
    /// Empty, and unrelated to the requesting run's files.
    workspace: Arc<Workspace>,
}

impl SourceArchive {
    fn cache_key(&self) -> String {
        let Self {
            file_name,
            integrity,
            pack,
        } = self;
        format!("bytecode {PYODIDE_VERSION} {integrity} {pack} {file_name}")
    }

    /// Every run may load the distribution. Any other wheel must be in the run's history.
    async fn is_readable(&self, supply: &Supply, workspace: &Workspace) -> bool {
        let mut packs = supply
            .distribution
            .archives()
            .flat_map(|archive| archive.packs.first());
        packs.any(|(pack, _)| *pack == self.pack) || workspace.retain_pack(self.pack).await
    }

    /// Returns the node's own copy, if it has one whose first pack is the named one. The standard library's is empty,
    /// because the compiler has loaded that file anyway.
    async fn contents(&self, sources: &Sources, supply: &Supply) -> Option<Vec<u8>> {
        let distribution = &supply.distribution;
        if self.file_name == STANDARD_LIBRARY_FILE {
            let runtime = &distribution.runtime;
            let is_own =
                self.integrity == runtime.integrity && self.pack == runtime.packs.first()?.0;
            return is_own.then(Vec::new);
        }
        let sha256 = BASE64_STANDARD.decode(self.integrity.strip_prefix("sha256-")?);
        let candidate = Candidate {
            version: String::new(),
            file_name: self.file_name.clone(),
            sha256: hex::encode(&sha256.ok()?),
            url: None,
        };
        sources
            .known_wheel(&candidate, self.pack, &distribution.wheels)
            .await
    }
}

impl BytecodeCache {
    /// No process starts before the first job.
    pub fn start(
        node: &Jobs,
        sources: Arc<Sources>,
        workers: Workers,
        largest_limits: RunLimits,
    ) -> Self {
        let bytes_max = sources.config.downloads.cache_bytes_max / 4;
        let store = Arc::new(Store {
            sources,
            entries: Cache::new(bytes_max),
            bytes_max,
        });
        let (jobs, queue) = mpsc::channel(JOBS_MAX);
        let compiler = Compiler::new(workers, largest_limits);
        node.spawn(
            "Python bytecode",
            Arc::clone(&store).compile_all(queue, compiler),
        );
        Self { store, jobs }
    }

    /// Makes an archive's bundle readable by a run, and part of its commit. If there is none, this queues a job.
    #[boxed]
    pub async fn grant(
        &self,
        source: SourceArchive,
        supply: Arc<Supply>,
        workspace: &Workspace,
    ) -> Option<BundleLocation> {
        let store = &self.store;
        if store.bytes_max < CACHE_BYTES_MIN || !source.is_readable(&supply, workspace).await {
            return None;
        }
        let key = source.cache_key();
        let bundle = match store.entries.get(&key).as_deref() {
            Some(Entry::Compiled(bundle)) => Some(Arc::clone(bundle)),
            Some(Entry::Requested(since)) if since.elapsed() < RETRY_DELAY => return None,
            _ => timeout(LOAD_TIMEOUT, store.load(&key)).await.ok().flatten(),
        };
        let Some(bundle) = bundle else {
            let place = self.jobs.try_reserve().ok()?;
            let entry = Arc::new(Entry::Requested(Instant::now()));
            store.entries.insert(&key, &entry, key.len() as u64);
            place.send(Job {
                source,
                supply,
                workspace: workspace.sibling(),
            });
            return None;
        };
        store.share(&key, &bundle);
        for pack in &bundle.packs {
            workspace.supply_pack(pack.clone());
        }
        let packs = bundle.packs.iter();
        Some(BundleLocation {
            packs: packs.map(|pack| (pack.id, pack.contents_bytes)).collect(),
            start: bundle.index_end,
        })
    }
}

impl Store {
    async fn compile_all(self: Arc<Self>, mut queue: mpsc::Receiver<Job>, mut compiler: Compiler) {
        loop {
            let job = match timeout(IDLE_TIMEOUT, queue.recv()).await {
                Ok(job) => job,
                Err(_elapsed) => {
                    compiler.stop().await;
                    queue.recv().await
                }
            };
            let Some(job) = job.filter(|_| !queue.is_closed()) else {
                return compiler.stop().await;
            };
            if let Err(error) = self.compile(&job, &mut compiler).await {
                let file = &job.source.file_name;
                tracing::warn!(file, %error, "cannot compile a Python package, so its imports stay slow");
            }
        }
    }

    #[boxed]
    async fn compile(&self, job: &Job, compiler: &mut Compiler) -> Result<(), CompilerError> {
        let key = job.source.cache_key();
        // A concurrent request or another node may have been first.
        if matches!(self.entries.get(&key).as_deref(), Some(Entry::Compiled(_)))
            || self.load(&key).await.is_some()
        {
            return Ok(());
        }
        let archive = job.source.contents(&self.sources, &job.supply).await;
        let Some(archive) = archive.filter(|archive| archive.len() <= ARCHIVE_BYTES_MAX) else {
            return Ok(());
        };
        let started = Instant::now();
        let bytes_max = BUNDLE_BYTES_MAX.min(self.bytes_max / 2);
        let bundle = compiler
            .compile(archive, bytes_max, &job.supply, &job.workspace)
            .await?;
        let spool = self.sources.spool.clone();
        let pack = move || {
            let ranges = [(BUNDLE_FILE.to_owned(), 0..bundle.len() as u64)].into();
            // Each module is already compressed.
            let store = |contents: &[u8]| spool.put(&Pack::new(contents, PackEncoding::Plain));
            PackageFiles::pack_from(Cursor::new(bundle), ranges, store)
        };
        let bundle = self.keep(&key, spawn_blocking(pack).await.map_err(io::Error::from)??);
        self.share(&key, &bundle);
        tracing::info!(
            file = job.source.file_name,
            bytes = bundle.bytes,
            elapsed_ms = started.elapsed().as_millis() as u64,
            "compiled a Python package"
        );
        Ok(())
    }

    /// Reads a bundle from the cluster's cache.
    #[boxed]
    async fn load(&self, key: &str) -> Option<Arc<PackageFiles>> {
        let cache = self.sources.cluster_cache()?;
        let bundle = cache.get(SharedId::of(key), &self.sources.spool).await?;
        Some(self.keep(key, bundle))
    }

    fn keep(&self, key: &str, bundle: PackageFiles) -> Arc<PackageFiles> {
        let bundle = Arc::new(bundle);
        let entry = Arc::new(Entry::Compiled(Arc::clone(&bundle)));
        self.entries.insert(key, &entry, bundle.bytes);
        bundle
    }

    /// Stores a bundle in the cluster's cache, or marks it there as recently used.
    fn share(&self, key: &str, bundle: &Arc<PackageFiles>) {
        if let Some(cache) = self.sources.cluster_cache() {
            cache.offer(SharedId::of(key), bundle);
        }
    }
}
