//! A read-only view of all files that a session's code can see: its own tree at one heap, and this node's mounts.
//!
//! A worker only lists the tree (`tree`). The node resolves links, reads contents and prepares writes (`write`).

mod tree;
mod write;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use common::caller::Caller;
use common::config::ProjectAccess;
use common::fair_semaphore::FairPermit;
use rustix::fs::FileType;
use tokio_util::sync::CancellationToken;

use self::tree::SessionTree;
pub use self::write::WriteTarget;
use super::{Error, Files};
use crate::workspace::{EntryMetadata, Failure, MountedFiles, OmittedEntries};

/// Maximum number of open views. Each uses a thread and may hold a complete listing in memory.
pub(super) const VIEWS_MAX: usize = 16;
/// Maximum number of symbolic links on one path, as on Linux.
const LINKS_MAX: usize = 40;
const PATH_BYTES_MAX: usize = 4095;

/// Why a view could not answer.
#[derive(Debug)]
pub enum ViewError {
    /// The operation fails for this path, as it would in `node:fs`.
    File(Failure),
    /// The session or its contents are unavailable.
    Service(Box<Error>),
    /// The view's user has gone away, or the node is stopping.
    Cancelled,
}

impl ViewError {
    /// The failure that a file operation reports with this `errno` name.
    pub fn errno(code: &'static str) -> Self {
        Self::File(Failure::new(code, ""))
    }
}

impl From<Failure> for ViewError {
    fn from(failure: Failure) -> Self {
        Self::File(failure)
    }
}

impl From<Error> for ViewError {
    fn from(error: Error) -> Self {
        match error {
            Error::Unread(failure) if !failure.is_transient => Self::File(failure),
            error => Self::Service(Box::new(error)),
        }
    }
}

/// What a name in a directory refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Inode {
    /// A regular file.
    File {
        /// Its size.
        bytes: u64,
    },
    /// A directory.
    Directory,
    /// A symbolic link.
    Link {
        /// The path that it points at.
        target: String,
    },
    /// A link that points out of its mount, and is never followed.
    EscapingLink,
    /// A device, pipe or socket in a mount.
    Special,
}

impl From<EntryMetadata> for Inode {
    fn from(metadata: EntryMetadata) -> Self {
        match (metadata.target, FileType::from_raw_mode(metadata.mode)) {
            (Some(_), _) if metadata.leads_out => Self::EscapingLink,
            (Some(target), _) => Self::Link { target },
            (None, FileType::Directory) => Self::Directory,
            (None, FileType::RegularFile) => Self::File {
                bytes: metadata.size,
            },
            (None, _) => Self::Special,
        }
    }
}

/// The entries of a directory, by name.
pub(crate) type Directory = Arc<BTreeMap<String, Inode>>;

/// Where a path leads.
pub struct ResolvedPath {
    /// The absolute path without links, `.` or `..`.
    pub real: String,
    /// `None` if nothing is there.
    pub inode: Option<Inode>,
}

/// The files of a session at one moment. Methods block, and all but [`Self::resolve`] take real paths.
pub struct FileView {
    tree: SessionTree,
    mounts: MountedFiles,
    omitted: OmittedEntries,
    _permit: FairPermit,
}

impl Files {
    /// Opens a view of a session's head. `cancel` interrupts the view's methods.
    pub async fn view(
        &self,
        caller: &Caller,
        session: &str,
        access: ProjectAccess,
        cancel: CancellationToken,
    ) -> Result<FileView, Error> {
        let permit = self.views.acquire(&caller.owner).await;
        let (engine, heap) = Box::pin(self.sessions()?.engine_and_head(caller, session)).await?;
        let grant = self
            .executions
            .runs()
            .grant(caller.access.as_ref())
            .map_err(crate::run::Error::from)?;
        let workspaces = grant
            .as_ref()
            .map_or(self.workspaces(), |grant| &grant.workspaces);
        Ok(FileView {
            tree: SessionTree::new(self.clone(), caller.name(session), engine, heap, cancel),
            mounts: MountedFiles {
                workspaces: workspaces.clone(),
                access,
            },
            omitted: OmittedEntries::default(),
            _permit: permit,
        })
    }
}

impl FileView {
    /// Follows an absolute path and all links on it.
    pub fn resolve(&mut self, path: &str) -> Result<ResolvedPath, ViewError> {
        if path.len() > PATH_BYTES_MAX {
            return Err(ViewError::errno("ENAMETOOLONG"));
        }
        if below(path, "/mnt").is_none() {
            self.tree.preload_path(path)?;
        }
        let mut names: Vec<_> = path.rsplit('/').map(str::to_owned).collect();
        let mut real = "/".to_owned();
        let mut inode = Some(Inode::Directory);
        let mut links = 0;
        while let Some(name) = names.pop() {
            let next = join(&real, &name);
            match &inode {
                None if name == ".." => return Err(ViewError::errno("ENOENT")),
                None => {}
                Some(Inode::Directory) if matches!(&name[..], "" | "." | "..") => {}
                Some(Inode::Directory) => match self.child(&real, &name)? {
                    Some(Inode::Link { .. }) if links == LINKS_MAX => {
                        return Err(ViewError::errno("ELOOP"));
                    }
                    Some(Inode::Link { target }) => {
                        links += 1;
                        names.extend(target.rsplit('/').map(str::to_owned));
                        if target.starts_with('/') {
                            real.truncate(1);
                        }
                        continue;
                    }
                    Some(Inode::EscapingLink) => {
                        let reason = "the symbolic link points outside the mounted directory";
                        return Err(Failure::new("EACCES", reason).into());
                    }
                    child => inode = child,
                },
                Some(_) => return Err(ViewError::errno("ENOTDIR")),
            }
            if next.len() > PATH_BYTES_MAX {
                return Err(ViewError::errno("ENAMETOOLONG"));
            }
            real = next;
        }
        Ok(ResolvedPath { real, inode })
    }

    /// Looks up one name in a directory, without following a link.
    pub fn child(&mut self, directory: &str, name: &str) -> Result<Option<Inode>, ViewError> {
        match below(&join(directory, name), "/mnt") {
            None => Ok(self.tree.list(directory)?.get(name).cloned()),
            Some("") => Ok(Some(Inode::Directory)),
            Some(path) => match self.mounts.stat(path) {
                Err(failure) if failure.code == "ENOENT" => Ok(None),
                metadata => Ok(Some(metadata?.into())),
            },
        }
    }

    /// Lists a directory of the session's tree or of a mount.
    pub fn list(&mut self, directory: &str) -> Result<Directory, ViewError> {
        let Some(path) = below(directory, "/mnt") else {
            return self.tree.list(directory);
        };
        let entries = self.mounts.list(path, &mut self.omitted)?.into_iter();
        Ok(Arc::new(
            entries
                .map(|(name, metadata)| (name, metadata.into()))
                .collect(),
        ))
    }

    /// The warning about entries that [`Self::list`] has omitted since the last call.
    pub fn take_listing_warning(&mut self) -> Option<String> {
        self.omitted.take_warning()
    }

    /// Speeds up a walk by listing a whole subtree at once, apart from the directories with a `skipped` name.
    pub fn preload(&mut self, directory: &str, skipped: &[&str], with_contents: bool) {
        if directory != "/" && below(directory, "/mnt").is_none() {
            self.tree.preload_subtree(directory, skipped, with_contents);
        }
    }

    /// Speeds up access to several paths of the session's own tree, by looking them up at once.
    pub fn preload_paths(&mut self, paths: &[&str]) {
        self.tree.preload_paths(paths);
    }

    /// Reads a file whose listed size is `bytes`. Fails with `EFBIG` if it exceeds `bytes_max`.
    pub fn read(&mut self, file: &str, bytes: u64, bytes_max: u64) -> Result<Vec<u8>, ViewError> {
        self.read_shared(file, bytes, bytes_max).map(Vec::from)
    }

    /// Like [`Self::read`], but avoids a copy. The result may keep a whole pack in memory.
    pub fn read_shared(
        &mut self,
        file: &str,
        bytes: u64,
        bytes_max: u64,
    ) -> Result<Bytes, ViewError> {
        if bytes > bytes_max {
            return Err(ViewError::errno("EFBIG"));
        }
        match below(file, "/mnt") {
            Some(path) => Ok(self.mounts.read(path, bytes, bytes_max)?.into()),
            None => self.tree.read(file, bytes),
        }
    }
}

/// Resolves `path` against a normalized absolute directory, without regard to links.
pub fn join(directory: &str, path: &str) -> String {
    let mut joined = String::with_capacity(directory.len() + 1 + path.len());
    if !path.starts_with('/') {
        joined += directory.trim_end_matches('/');
    }
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => joined.truncate(joined.rfind('/').unwrap_or(0)),
            name => joined.extend(["/", name]),
        }
    }
    if joined.is_empty() {
        joined.push('/');
    }
    joined
}

/// The part of a normalized path below `directory`, which is empty for the directory itself.
pub fn below<'a>(path: &'a str, directory: &str) -> Option<&'a str> {
    match path.strip_prefix(directory.trim_end_matches('/'))? {
        "" => Some(""),
        rest => rest.strip_prefix('/'),
    }
}
