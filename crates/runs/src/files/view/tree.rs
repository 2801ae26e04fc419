//! Caches what a worker reports about the file tree of one heap.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use base::names::Name;
use bytes::Bytes;
use common::caller::Owner;
use futures::TryStreamExt as _;
use serde::Deserialize;
use serde_json::json;
use sessions::HeapId;
use storage::BlobId;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use worker_protocol::Packing;

use super::{Directory, Inode, ViewError, below, join};
use crate::files::{Error, Files};
use crate::workspace::{Entry, EntryKind, Failure, Refusal};

/// Maximum number of a path's ancestors that are listed in one query.
const ANCESTORS_MAX: usize = 16;

/// A [`crate::workspace::FileLookup`] in which engines after 0.3.0 abbreviate most files.
#[derive(Deserialize)]
struct Listing {
    itself: Entry,
    below: Vec<Entry>,
    #[serde(default)]
    brief: BriefEntries,
}

/// The directories, and the files that are one range of a pack.
#[derive(Default, Deserialize)]
struct BriefEntries {
    directories: Vec<String>,
    files: Vec<String>,
    /// Each file's size, position in `packs`, and offset.
    ranges: Vec<usize>,
    packs: Vec<BlobId>,
}

impl Listing {
    fn into_entries(self) -> impl Iterator<Item = Entry> {
        let BriefEntries {
            directories,
            files,
            ranges,
            packs,
        } = self.brief;
        let mut numbers = ranges.into_iter();
        let files = files.into_iter().map_while(move |name| {
            let bytes = numbers.next()? as u64;
            let pack = *packs.get(numbers.next()?)?;
            Some(Entry::in_pack(name, bytes, pack, numbers.next()?))
        });
        directories
            .into_iter()
            .map(Entry::directory)
            .chain(self.below)
            .chain(files)
    }
}

#[derive(Deserialize)]
struct LookupFailure {
    why: String,
}

/// How much a query returns of each directory.
#[derive(Clone, Copy, Default)]
struct Depth<'a> {
    is_recursive: bool,
    with_contents: bool,
    skipped: &'a [&'a str],
}

pub(super) struct SessionTree {
    files: Files,
    session: Name,
    engine: Vec<u8>,
    heap: Option<HeapId>,
    runtime: Handle,
    cancel: CancellationToken,
    directories: HashMap<String, Directory>,
    /// The files for which the location of the contents is known.
    located: HashMap<String, Entry>,
    /// The directories that a recursive query has covered, or failed for.
    preloaded: HashSet<String>,
}

impl SessionTree {
    pub fn new(
        files: Files,
        session: Name,
        engine: Vec<u8>,
        heap: Option<HeapId>,
        cancel: CancellationToken,
    ) -> Self {
        Self {
            files,
            session,
            engine,
            heap,
            runtime: Handle::current(),
            cancel,
            directories: HashMap::new(),
            located: HashMap::new(),
            preloaded: HashSet::new(),
        }
    }

    pub fn list(&mut self, directory: &str) -> Result<Directory, ViewError> {
        if !self.directories.contains_key(directory) {
            self.load(&[directory], Depth::default())?;
        }
        self.directories
            .get(directory)
            .cloned()
            .ok_or_else(|| ViewError::errno("ENOTDIR"))
    }

    pub fn read(&mut self, file: &str, bytes: u64) -> Result<Bytes, ViewError> {
        if !self.located.contains_key(file) {
            self.load(&[file], Depth::default())?;
        }
        let entry = self.located.get(file).filter(|entry| entry.bytes == bytes);
        let entry = entry.ok_or_else(|| ViewError::errno("EIO"))?.clone();
        let contents = self
            .files
            .workspaces()
            .read(entry.in_heap(self.heap), 0..bytes)
            .try_collect::<Vec<_>>();
        let contents = self
            .runtime
            .block_on(self.cancel.run_until_cancelled(contents));
        let mut chunks = contents
            .ok_or(ViewError::Cancelled)?
            .map_err(Error::Unread)?;
        Ok(if chunks.len() == 1 {
            chunks.remove(0)
        } else {
            chunks.concat().into()
        })
    }

    pub fn preload_paths(&mut self, paths: &[&str]) {
        // A path that is missing here fails again when it is used.
        let _ = self.load(paths, Depth::default());
    }

    /// Loads a view's first path together with its ancestors, so that reading one file takes one query.
    pub fn preload_path(&mut self, path: &str) -> Result<(), ViewError> {
        if !self.directories.is_empty() {
            return Ok(());
        }
        let ancestors = path.match_indices('/').map(|(end, _)| &path[..end.max(1)]);
        let paths: Vec<_> = ancestors.take(ANCESTORS_MAX).chain([path]).collect();
        match self.load(&paths, Depth::default()) {
            Err(ViewError::File(_)) => Ok(()),
            loaded => loaded,
        }
    }

    pub fn preload_subtree(&mut self, directory: &str, skipped: &[&str], with_contents: bool) {
        let depth = Depth {
            is_recursive: true,
            with_contents,
            skipped,
        };
        // The subtree may be too large for one reply. The walk then continues with smaller queries.
        if self.preloaded.insert(directory.to_owned())
            && let Err(error) = self.load(&[directory], depth)
        {
            tracing::debug!(?error, "cannot list a subtree at once");
        }
    }

    /// Caches every path that the worker finds. Fails if it does not find all of them.
    fn load(&mut self, paths: &[&str], depth: Depth<'_>) -> Result<(), ViewError> {
        let lookups: Vec<Result<Listing, LookupFailure>> =
            serde_json::from_str(&self.query(paths, depth)?)
                .map_err(|_| Error::from(Refusal::NoFiles))?;
        let mut result = Ok(());
        for (path, lookup) in paths.iter().zip(lookups) {
            match lookup {
                Ok(found) if found.itself.kind == EntryKind::Directory => {
                    self.add_directory(path, found, depth)
                }
                Ok(found) => drop(self.located.insert((*path).to_owned(), found.itself)),
                Err(failure) => result = Err(Failure::new("EIO", failure.why).into()),
            }
        }
        result
    }

    fn query(&self, paths: &[&str], depth: Depth<'_>) -> Result<String, ViewError> {
        // Every engine resolves these paths against /workspace. Those up to 0.3.0 ignore `brief` and `skip`.
        let relative: Vec<_> = paths.iter().map(|path| format!("..{path}")).collect();
        let query = json!({
            "paths": relative,
            "deep": depth.is_recursive,
            "all_contents": depth.with_contents,
            "brief": true,
            "skip": depth.skipped,
        });
        let (inspection, mut settings) = self.files.inspection(query.to_string());
        // A package's files are created when they are first listed, and count towards the size limit.
        if paths.iter().any(|path| below(path, "/packages").is_some()) {
            settings.workspace_mb = (self.files.workspaces().bytes_max() >> 20) as u32;
            settings.packing = Packing::WhenFull.into();
        }
        let sessions = self.files.sessions()?.clone();
        let engine = self.engine.clone();
        let heap = self.heap;
        let session = self.session.clone();
        if self.cancel.is_cancelled() {
            return Err(ViewError::Cancelled);
        }
        // The task ends by the inspection's time limit, and returns its process even if the view is cancelled.
        let task = self.runtime.spawn(async move {
            Box::pin(sessions.inspect_borrowing(
                &Owner::of_record(session.owner()),
                Some(&session),
                Some(&engine[..]),
                heap,
                inspection,
                Some(settings),
            ))
            .await
        });
        let Some(Ok(done)) = self.runtime.block_on(self.cancel.run_until_cancelled(task)) else {
            return Err(ViewError::Cancelled);
        };
        let attachments = done.map_err(Error::from)?.handed;
        Ok(attachments
            .and_then(|attachments| attachments.found)
            .unwrap_or_default())
    }

    /// Caches a listing in which each directory precedes its entries.
    fn add_directory(&mut self, top: &str, listing: Listing, depth: Depth<'_>) {
        let mut directories = HashMap::from([(String::new(), BTreeMap::new())]);
        if depth.with_contents {
            self.located.reserve(listing.brief.files.len());
        }
        for entry in listing.into_entries() {
            let (parent, name) = entry.name.rsplit_once('/').unwrap_or(("", &entry.name));
            // The worker is not trusted to report valid names.
            let Some(siblings) = directories
                .get_mut(parent)
                .filter(|_| !matches!(name, "" | "." | ".."))
            else {
                continue;
            };
            let inode = match (entry.target.clone(), entry.kind) {
                (Some(target), _) => Inode::Link { target },
                (None, EntryKind::Directory) => Inode::Directory,
                (None, _) => Inode::File { bytes: entry.bytes },
            };
            siblings.insert(name.to_owned(), inode.clone());
            match inode {
                Inode::Directory if depth.is_recursive && !depth.skipped.contains(&name) => {
                    directories.insert(entry.name, BTreeMap::new());
                }
                Inode::File { .. } if depth.with_contents => {
                    self.located.insert(join(top, &entry.name), entry);
                }
                _ => {}
            }
        }
        for (path, entries) in directories {
            let path = join(top, &path);
            if depth.is_recursive {
                self.preloaded.insert(path.clone());
            }
            self.directories.insert(path, Arc::new(entries));
        }
    }
}
