//! Keeps the layers of templates in the user's cache directory, for other data directories and processes.
//!
//! A file has a line with the hash of the next, a line of JSON with the hashes of all parts, and then those parts. A
//! layer is native code, so only a file that the user owns and that nobody else can access is read.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use base::erased::spawn_blocking;
use bytes::Bytes;
use common::config::Mount;
use common::util::clock::now_ms;
use rustix::fs::OFlags;
use serde::{Deserialize, Serialize};
use sessions::{HeapId, TemplateLayer};
use storage::BlobId;
use stored_data::blobs::Pack;
use supervisor::{EngineId, user_cache_directory};

use super::error::SetupError;

/// The default templates take about a fifth of this.
const TOTAL_BYTES_MAX: u64 = 1 << 30;
/// A node may need the same disk for its data.
const FREE_BYTES_MIN: u64 = 1 << 30;
const HEADER_BYTES_MAX: u64 = 1 << 20;
const UNUSED_MAX: Duration = Duration::from_secs(30 * 24 * 3600);
/// A lock or a partial file of this age belongs to no process.
const LEFTOVER_AGE: Duration = Duration::from_secs(3600);
/// How long a process waits for another builder before it builds anyway.
const LOCK_TIMEOUT: Duration = Duration::from_secs(480);
const LOCK_POLL_PERIOD: Duration = Duration::from_millis(100);
const EXTENSION: &str = "template";

/// The file of one layer, which need not exist.
#[derive(Clone)]
pub struct CacheEntry {
    directory: PathBuf,
    /// The hash of everything that the layer depends on.
    key: BlobId,
}

#[derive(Serialize, Deserialize)]
struct Header {
    key: BlobId,
    expires_ms: Option<u64>,
    heap: HeapId,
    engine: [u8; 32],
    parent: Option<HeapId>,
    code: String,
    /// The hash and size of the reply, the delta and each pack.
    parts: Vec<(BlobId, u64)>,
}

/// Why a file is not used.
#[derive(Debug, thiserror::Error)]
enum Rejection {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("it is not a private file of this user")]
    NotPrivate,
    #[error("it is damaged")]
    Damaged,
    #[error("it holds another template")]
    Foreign,
    #[error("its packages may have newer versions")]
    Expired,
}

impl CacheEntry {
    /// Returns `None` if the user has no private cache directory, or code could write to it through a mount.
    pub async fn find(key: BlobId, mounts: Vec<Mount>) -> Option<Self> {
        let find = move || {
            let directory = user_cache_directory("python-templates")?
                .canonicalize()
                .ok()?;
            let is_exposed = |mount: &Mount| {
                let root = mount.directory.canonicalize();
                mount.is_writable && root.is_ok_and(|root| directory.starts_with(root))
            };
            if mounts.iter().any(is_exposed) {
                tracing::info!(
                    "not using the cache of Python templates, because a writable mount contains it"
                );
                return None;
            }
            Some(Self { directory, key })
        };
        spawn_blocking(find).await.ok()?
    }

    fn path(&self, extension: &str) -> PathBuf {
        self.directory.join(format!("{}.{extension}", self.key))
    }

    pub async fn exists(&self) -> bool {
        let path = self.path(EXTENSION);
        spawn_blocking(move || path.exists()).await.unwrap_or(false)
    }

    /// Whether a layer of the usual size could be written.
    pub async fn is_writable(&self) -> bool {
        let directory = self.directory.clone();
        let probe = move || {
            require_space(&directory, TOTAL_BYTES_MAX / 4)
                .and_then(|()| tempfile::tempfile_in(directory))
        };
        matches!(spawn_blocking(probe).await, Ok(Ok(_)))
    }

    /// Reads and verifies the layer. A file that fails is deleted.
    pub async fn read(&self) -> Option<TemplateLayer> {
        let path = self.path(EXTENSION);
        let key = self.key;
        let read = move || match read_file(&path, key) {
            Ok(layer) => Some(layer),
            Err(Rejection::Io(error)) if error.kind() == io::ErrorKind::NotFound => None,
            Err(reason) => {
                tracing::warn!(path = %path.display(), %reason, "discarding a cached Python template");
                drop(fs::remove_file(path));
                None
            }
        };
        spawn_blocking(read).await.ok()?
    }

    /// Deletes the file if `outcome` says that its layer cannot be opened, so that the next attempt builds one.
    pub async fn discard_if_damaged<T>(
        entry: Option<&Self>,
        outcome: Result<T, SetupError>,
    ) -> Result<T, SetupError> {
        if let Some(entry) = entry
            && outcome.as_ref().is_err_and(SetupError::is_damage)
        {
            let path = entry.path(EXTENSION);
            drop(spawn_blocking(move || fs::remove_file(path)).await);
        }
        outcome
    }

    /// Waits until no other process builds this layer. Closing the file releases the lock, and so does a crash.
    ///
    /// # Errors
    /// The directory is not writable.
    pub async fn lock(&self) -> io::Result<File> {
        let path = self.path("lock");
        let open = move || {
            let file = private_options().write(true).create(true).open(path)?;
            file.set_modified(SystemTime::now())?;
            Ok::<_, io::Error>(file)
        };
        let file = spawn_blocking(open).await??;
        let started = Instant::now();
        while matches!(file.try_lock(), Err(fs::TryLockError::WouldBlock))
            && started.elapsed() < LOCK_TIMEOUT
        {
            tokio::time::sleep(LOCK_POLL_PERIOD).await;
        }
        Ok(file)
    }

    /// Replaces the file, and deletes the least recently used ones. A failure only costs a later build.
    pub async fn write(&self, layer: &TemplateLayer, lifetime: Option<Duration>) {
        let entry = self.clone();
        let layer = layer.clone();
        let expires_ms = lifetime.map(|lifetime| now_ms() + lifetime.as_millis() as u64);
        if let Ok(Err(error)) = spawn_blocking(move || entry.write_file(&layer, expires_ms)).await {
            tracing::info!(directory = %self.directory.display(), %error, "cannot cache the Python template");
        }
    }

    fn write_file(&self, layer: &TemplateLayer, expires_ms: Option<u64>) -> io::Result<()> {
        let mut parts = vec![
            (BlobId::of(&layer.reply), &layer.reply),
            (layer.delta.0, &layer.delta.1),
        ];
        parts.extend(layer.packs.iter().map(|pack| (pack.id(), pack.blob())));
        let header = Header {
            key: self.key,
            expires_ms,
            heap: layer.heap,
            engine: layer.engine.0,
            parent: layer.parent,
            code: layer.code.clone(),
            parts: parts
                .iter()
                .map(|(id, bytes)| (*id, bytes.len() as u64))
                .collect(),
        };
        let bytes: u64 = header.parts.iter().map(|(_, bytes)| bytes).sum();
        let others_bytes_max = TOTAL_BYTES_MAX.checked_sub(bytes + HEADER_BYTES_MAX);
        evict(
            &self.directory,
            others_bytes_max.ok_or(io::ErrorKind::FileTooLarge)?,
        )?;
        require_space(&self.directory, bytes)?;
        let header = serde_json::to_string(&header)? + "\n";
        // The hashes detect a file that a crash has torn, so it is not synced.
        let mut file = tempfile::NamedTempFile::new_in(&self.directory)?;
        write!(file, "{}\n{header}", BlobId::of(header.as_bytes()))?;
        for (_, bytes) in parts {
            file.write_all(bytes)?;
        }
        file.persist(self.path(EXTENSION))?;
        Ok(())
    }
}

fn require_space(directory: &Path, bytes: u64) -> io::Result<()> {
    let disk = rustix::fs::statvfs(directory)?;
    if disk.f_bavail.saturating_mul(disk.f_frsize) < bytes + FREE_BYTES_MIN {
        return Err(io::ErrorKind::StorageFull.into());
    }
    Ok(())
}

/// Never follows a link, and never waits for the other end of a pipe.
fn private_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options
        .mode(0o600)
        .custom_flags((OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed());
    options
}

fn read_file(path: &Path, key: BlobId) -> Result<TemplateLayer, Rejection> {
    let file = private_options().read(true).open(path)?;
    let metadata = file.metadata()?;
    let is_own = metadata.uid() == rustix::process::geteuid().as_raw();
    if !metadata.is_file() || !is_own || metadata.mode() & 0o077 != 0 {
        return Err(Rejection::NotPrivate);
    }
    let mut reader = BufReader::new(&file);
    let header = read_header(&mut reader).ok_or(Rejection::Damaged)?;
    if header.key != key {
        return Err(Rejection::Foreign);
    }
    if header
        .expires_ms
        .is_some_and(|expires_ms| expires_ms < now_ms())
    {
        return Err(Rejection::Expired);
    }
    let mut parts = Vec::new();
    for (id, bytes) in header.parts {
        let mut contents = Vec::with_capacity(bytes.min(metadata.len()) as usize);
        reader.by_ref().take(bytes).read_to_end(&mut contents)?;
        if BlobId::of(&contents) != id {
            return Err(Rejection::Damaged);
        }
        parts.push((id, Bytes::from(contents)));
    }
    let ([(_, reply), delta, packs @ ..], []) = (&parts[..], reader.fill_buf()?) else {
        return Err(Rejection::Damaged);
    };
    let packs = packs
        .iter()
        .map(|(id, blob)| Pack::of_blob(*id, blob.clone()));
    // This fails on a read-only file system, where nothing is evicted either.
    drop(file.set_modified(SystemTime::now()));
    Ok(TemplateLayer {
        heap: header.heap,
        engine: EngineId(header.engine),
        parent: header.parent,
        code: header.code,
        reply: reply.clone(),
        delta: delta.clone(),
        packs: packs.collect::<Option<_>>().ok_or(Rejection::Damaged)?,
    })
}

fn read_header(reader: &mut BufReader<&File>) -> Option<Header> {
    let mut reader = reader.take(HEADER_BYTES_MAX);
    let mut hash = String::new();
    let mut header = String::new();
    reader.read_line(&mut hash).ok()?;
    reader.read_line(&mut header).ok()?;
    if hash != format!("{}\n", BlobId::of(header.as_bytes())) {
        return None;
    }
    serde_json::from_str(&header).ok()
}

/// Deletes leftovers, layers that have long been unused, and the least recently used ones beyond `bytes_max`.
fn evict(directory: &Path, bytes_max: u64) -> io::Result<()> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)?.flatten() {
        if let Ok(metadata) = entry.metadata() {
            let age = metadata.modified()?.elapsed().unwrap_or_default();
            files.push((age, metadata.len(), entry.path()));
        }
    }
    files.sort();
    let mut kept_bytes = 0;
    for (age, bytes, path) in files {
        let is_layer = path
            .extension()
            .is_some_and(|extension| extension == EXTENSION);
        let age_max = if is_layer { UNUSED_MAX } else { LEFTOVER_AGE };
        if age > age_max || kept_bytes + bytes > bytes_max {
            drop(fs::remove_file(path));
        } else {
            kept_bytes += bytes;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use stored_data::blobs::PackEncoding;

    use super::*;

    fn entry(directory: &tempfile::TempDir, name: &str) -> CacheEntry {
        CacheEntry {
            directory: directory.path().to_owned(),
            key: BlobId::of(name.as_bytes()),
        }
    }

    async fn layer() -> TemplateLayer {
        let delta = (BlobId::of(b"delta"), Bytes::from("delta"));
        let packs = vec![Pack::new(b"wheel", PackEncoding::Plain)];
        TemplateLayer::new(
            EngineId([1; 32]),
            None,
            "code".to_owned(),
            "{}".into(),
            delta,
            packs,
        )
        .await
    }

    #[tokio::test]
    async fn every_altered_truncated_or_extended_file_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let entry = entry(&directory, "a");
        let layer = layer().await;
        entry.write_file(&layer, None).unwrap();
        let path = entry.path(EXTENSION);
        let read = read_file(&path, entry.key).unwrap();
        assert_eq!(
            (read.heap, read.delta, read.packs[0].blob()),
            (layer.heap, layer.delta, layer.packs[0].blob())
        );
        let intact = fs::read(&path).unwrap();
        for position in 0..intact.len() {
            let mut altered = intact.clone();
            altered[position] ^= 1;
            for bytes in [
                &altered[..],
                &intact[..position],
                &[&intact[..], b"x"].concat(),
            ] {
                fs::write(&path, bytes).unwrap();
                assert!(
                    matches!(read_file(&path, entry.key), Err(Rejection::Damaged)),
                    "{position}"
                );
            }
        }
        assert!(entry.read().await.is_none() && !path.exists());
    }

    #[tokio::test]
    async fn only_a_private_current_file_of_this_template_is_read() {
        let directory = tempfile::tempdir().unwrap();
        let own = entry(&directory, "own");
        let other = entry(&directory, "other");
        let layer = layer().await;
        let path = own.path(EXTENSION);

        own.write_file(&layer, Some(now_ms() - 1)).unwrap();
        assert!(matches!(read_file(&path, own.key), Err(Rejection::Expired)));
        own.write_file(&layer, Some(now_ms() + 60_000)).unwrap();
        assert!(read_file(&path, own.key).is_ok());
        assert!(matches!(
            read_file(&path, other.key),
            Err(Rejection::Foreign)
        ));
        symlink(&path, other.path(EXTENSION)).unwrap();
        assert!(read_file(&other.path(EXTENSION), own.key).is_err());
        for mode in [0o620, 0o602, 0o644] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            assert!(matches!(
                read_file(&path, own.key),
                Err(Rejection::NotPrivate)
            ));
        }
    }

    #[test]
    fn eviction_keeps_the_recently_used_files_that_fit() {
        let directory = tempfile::tempdir().unwrap();
        let files = [
            ("new.template", 0, 40, true),
            ("writing", 0, 10, true),
            ("abandoned", 2, 1, false),
            ("recent.template", 3, 40, true),
            ("older.template", 4, 40, false),
            ("unused.template", 1000, 1, false),
        ];
        for (name, age_hours, bytes, _) in files {
            let file = File::create(directory.path().join(name)).unwrap();
            file.set_len(bytes).unwrap();
            file.set_modified(SystemTime::now() - Duration::from_secs(age_hours * 3600))
                .unwrap();
        }
        evict(directory.path(), 100).unwrap();
        for (name, _, _, is_kept) in files {
            assert_eq!(directory.path().join(name).exists(), is_kept, "{name}");
        }
    }
}
