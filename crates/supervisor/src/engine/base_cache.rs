//! Captures the base image of a binary that was built without one, and caches it for the user's later processes.
//!
//! No two captures are equal, so without the cache every start would be slow and have a new engine. Sessions do not
//! depend on it: the cluster stores the engine before it commits one.
//!
//! A cache file is named after the worker's hash, and holds one line of JSON followed by the image.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::{env, io};

use common::util::hex;
use process_image::base::{self, BaseError};
use process_image::hooks::{self, Purpose};
use serde::{Deserialize, Serialize};

use super::program::Program;
use super::{Engine, EngineError, EngineMetadata};

/// Number of cached images to retain. Each version of the binary adds one.
const FILES_MAX: usize = 4;

/// A base image that was captured on this machine.
#[derive(Serialize, Deserialize)]
pub struct CapturedBase {
    pub engine_id: [u8; 32],
    pub facts: EngineMetadata,
    pub pages_touched: Vec<u64>,
    #[serde(skip)]
    pub image: Vec<u8>,
}

/// Returns the cached base image of a worker, or else captures one. Blocks.
pub fn load_or_capture(program: &Program, sha256: [u8; 32]) -> Result<CapturedBase, EngineError> {
    let path = user_cache_directory("base-images").map(|it| it.join(hex::encode(&sha256)));
    if let Some(cached) = path.as_ref().and_then(|path| read(path, sha256)) {
        return Ok(cached);
    }
    tracing::info!("capturing the engine's base image, because this binary was built without one");
    let captured = capture(program, sha256)?;
    let Some(path) = path else {
        return Ok(captured);
    };
    if let Err(error) = write(&path, &captured) {
        tracing::debug!(%error, path = %path.display(), "did not cache the base image");
    }
    // Another process may have finished first.
    Ok(read(&path, sha256).unwrap_or(captured))
}

fn capture(program: &Program, sha256: [u8; 32]) -> Result<CapturedBase, EngineError> {
    let (ready, image) = base::make(&program.path(), "", io::Cursor::new(Vec::new()))?;
    let image = image.into_inner();
    // The build could not check the hooks. Refusing to start would take away more than a broken hook does.
    let failures = hooks::check(
        &program.path(),
        &image,
        Purpose::Correctness,
        Engine::heap_file()?,
    );
    for failure in failures.map_err(BaseError::Worker)? {
        tracing::warn!("{failure}");
    }
    let touched = process_image::touched::pages(&program.path(), &image, Engine::heap_file()?);
    Ok(CapturedBase {
        engine_id: base::engine_id_from_hash(sha256, &image, &ready.v8_flags).0,
        facts: ready.into(),
        pages_touched: touched.map_err(BaseError::Worker)?.pages().collect(),
        image,
    })
}

/// Creates a directory in the user's cache. An image is native code, so a directory that others can write to is not used.
pub fn user_cache_directory(name: &str) -> Option<PathBuf> {
    let absolute = |name| {
        env::var_os(name)
            .map(PathBuf::from)
            .filter(|it| it.is_absolute())
    };
    let caches = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")))?;
    let directory = caches.join("mcp-v8").join(name);
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&directory)
        .ok()?;
    let metadata = fs::symlink_metadata(&directory).ok()?;
    let is_own = metadata.uid() == rustix::process::geteuid().as_raw();
    (is_own && metadata.mode() & 0o022 == 0).then_some(directory)
}

/// Reads and verifies a cache file. A damaged file is deleted.
fn read(path: &Path, sha256: [u8; 32]) -> Option<CapturedBase> {
    let bytes = fs::read(path).ok()?;
    let parse = || {
        let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
        let mut cached: CapturedBase = serde_json::from_slice(parts.next()?).ok()?;
        cached.image = parts.next()?.to_vec();
        let id = base::engine_id_from_hash(sha256, &cached.image, &cached.facts.v8_flags);
        (id.0 == cached.engine_id).then_some(cached)
    };
    let cached = parse();
    if cached.is_none() {
        drop(fs::remove_file(path));
    }
    cached
}

/// Creates a cache file unless it exists, and deletes the oldest ones.
fn write(path: &Path, captured: &CapturedBase) -> io::Result<()> {
    let temporary = path.with_extension(hex::encode(&captured.engine_id));
    let bytes = [&serde_json::to_vec(captured)?[..], b"\n", &captured.image].concat();
    let linked = fs::write(&temporary, bytes).and_then(|()| fs::hard_link(&temporary, path));
    fs::remove_file(temporary)?;
    linked?;
    let directory = path.parent().expect("the file is in the cache directory");
    let mut others: Vec<_> = fs::read_dir(directory)?
        .flatten()
        .filter(|it| it.path() != path)
        .filter(|entry| {
            entry
                .path()
                .file_stem()
                .and_then(|stem| hex::decode::<32>(stem.to_str()?))
                .is_some()
        })
        .collect();
    others.sort_by_cached_key(|it| it.metadata().and_then(|it| it.modified()).ok());
    let mut oldest = others.iter().rev().skip(FILES_MAX - 1);
    oldest.try_for_each(|it| fs::remove_file(it.path()))
}
