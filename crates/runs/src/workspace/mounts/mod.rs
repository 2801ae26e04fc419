//! Host directories that code can access under `/mnt`. All operations do blocking I/O.

mod databases;
mod direct;
mod omitted;
mod root;

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use commands::protection::GitCache;
use common::config::{Mount, ProjectAccess};
use rustix::io::Errno;
use serde::Deserialize;
use serde_json::{Value, json};

pub(crate) use self::databases::OwnCopies;
pub(crate) use self::direct::MountedFiles;
pub(crate) use self::omitted::OmittedEntries;
pub(crate) use self::root::EntryMetadata;
use self::root::Root;
use super::Failure;

/// The directories that the operator has mounted.
pub(super) struct Mounts {
    mounts: Vec<Mount>,
    /// This node's name. `None` when running standalone.
    node: Option<String>,
    git: Arc<GitCache>,
}

/// A file operation that code requests on a mount.
#[derive(Deserialize)]
pub(super) struct Request {
    /// The path relative to `/mnt`.
    path: String,
    /// The node on which the session previously used this mount.
    used_on: Option<String>,
    #[serde(flatten)]
    action: Action,
}

#[derive(Deserialize)]
#[serde(tag = "do", rename_all = "snake_case")]
enum Action {
    Stat,
    List,
    Read {
        position: u64,
        length: u64,
    },
    MayWrite {
        /// Whether the file is about to be emptied. Older engines do not say.
        #[serde(default)]
        is_replacing: bool,
    },
    /// Appends if `position` is `None`.
    Write {
        position: Option<u64>,
    },
    Resize {
        size: u64,
    },
    MakeFile {
        mode: u32,
        is_new: bool,
    },
    MakeDirectory {
        mode: u32,
    },
    Remove {
        is_directory: bool,
    },
    Move {
        to: String,
    },
    SetMode {
        mode: u32,
    },
    SetTimes {
        read_ms: f64,
        written_ms: f64,
    },
}

impl Mounts {
    pub fn new(mounts: Vec<Mount>, node: Option<String>) -> Self {
        Self {
            mounts,
            node,
            git: Arc::default(),
        }
    }

    fn open(&self, mount: &Mount, access: &ProjectAccess) -> Result<Root, Failure> {
        if mount.holds_projects() && !access.has_mount() {
            return Err(Failure::protected(ProjectAccess::MOUNT_CLOSED));
        }
        Ok(Root::open(mount, &self.git)?.restricted_to(access))
    }

    pub(crate) fn has_writable(&self) -> bool {
        self.mounts.iter().any(|mount| mount.is_writable)
    }

    /// Returns the mount that a request modifies, if any. Fails if that mount is unknown or read-only.
    pub(crate) fn changed_by(&self, request: &Request) -> Result<Option<&Mount>, Failure> {
        if matches!(
            request.action,
            Action::Stat | Action::List | Action::Read { .. }
        ) {
            return Ok(None);
        }
        let (mount, _) = self.find(request)?;
        if !mount.is_writable {
            let why = format!(
                "the mount is read-only; use --mount {}=DIRECTORY:rw to allow writes",
                mount.name
            );
            return Err(Failure::new("EROFS", why));
        }
        Ok(Some(mount).filter(|_| !matches!(request.action, Action::MayWrite { .. })))
    }

    /// Performs a request. The caller must first check it with [`Mounts::changed_by`].
    pub fn answer(
        &self,
        request: &Request,
        body: &[u8],
        access: &ProjectAccess,
        omitted: &Mutex<OmittedEntries>,
        copies: &OwnCopies,
    ) -> Result<(Value, Bytes), Failure> {
        let answered = self.perform(request, body, access, omitted, copies);
        answered.inspect_err(|failure| {
            if failure.is_protection {
                let mut omitted = omitted.lock().unwrap_or_else(PoisonError::into_inner);
                omitted.add_refusal(&failure.message);
            }
        })
    }

    fn perform(
        &self,
        request: &Request,
        body: &[u8],
        access: &ProjectAccess,
        omitted: &Mutex<OmittedEntries>,
        copies: &OwnCopies,
    ) -> Result<(Value, Bytes), Failure> {
        let reply = |found: Value| json!({"node": self.node, "found": found});
        if request.path.is_empty() && matches!(request.action, Action::List) {
            return Ok((reply(json!(self.list(access))), Bytes::new()));
        }
        let (mount, path) = self.find(request)?;
        let root = self.open(mount, access)?;
        let (mut found, mut bytes) = (Value::Null, Vec::new());
        match request.action {
            Action::Stat => found = json!(root.stat(path)?),
            Action::List => {
                let listing = root.list(path)?;
                let mut reply = reply(json!(listing.entries));
                let mut own = OmittedEntries::default();
                own.add(&request.path, &listing.omitted);
                if let Some(warning) = own.take_warning() {
                    reply["warning"] = warning.into();
                    let mut omitted = omitted.lock().unwrap_or_else(PoisonError::into_inner);
                    omitted.add(&request.path, &listing.omitted);
                }
                return Ok((reply, Bytes::new()));
            }
            Action::Read { position, length } => bytes = root.read(path, position, length)?,
            Action::MayWrite { is_replacing } => root.may_write(path, is_replacing)?,
            Action::Write { position } => root.write(path, position, body, copies)?,
            Action::Resize { size } => root.resize(path, size, copies)?,
            Action::MakeFile { mode, is_new } => root.make_file(path, mode, is_new)?,
            Action::MakeDirectory { mode } => root.make_directory(path, mode)?,
            Action::Remove { is_directory } => root.remove(path, is_directory)?,
            Action::Move { ref to } => match split(to) {
                (name, to) if name == mount.name => root.rename(path, to)?,
                _ => return Err(Errno::XDEV.into()),
            },
            Action::SetMode { mode } => root.set_mode(path, mode)?,
            Action::SetTimes {
                read_ms,
                written_ms,
            } => root.set_times(path, read_ms, written_ms)?,
        }
        Ok((reply(found), bytes.into()))
    }

    fn list(&self, access: &ProjectAccess) -> Vec<(&str, EntryMetadata)> {
        let facts = |mount: &Mount| self.open(mount, access).ok()?.stat(".").ok();
        let mounts = self.mounts.iter();
        mounts
            .filter_map(|mount| Some((&mount.name[..], facts(mount)?)))
            .collect()
    }

    /// Resolves a request to its mount and the path within that mount.
    fn find<'a>(&self, request: &'a Request) -> Result<(&Mount, &'a str), Failure> {
        let (name, path) = split(&request.path);
        if let Some(mount) = self.mounts.iter().find(|mount| mount.name == name) {
            return Ok((mount, path));
        }
        // The run lacks the mount, and not necessarily the node, whose stdio clients each have their own.
        let here = match &self.node {
            Some(node) if request.used_on != self.node => format!("this run on node {node}"),
            _ => "this run".to_owned(),
        };
        let there = match &request.used_on {
            Some(node) if request.used_on == self.node => format!(
                ", which the session has used on node {node} through another client or before a restart"
            ),
            Some(node) => format!(", which the session has used on node {node}"),
            None => String::new(),
        };
        let why =
            format!("{here} has no mount {name:?}{there}; add it with --mount {name}=DIRECTORY");
        Err(Failure::new("ENOENT", why))
    }
}

fn split(path: &str) -> (&str, &str) {
    path.split_once('/').unwrap_or((path, "."))
}
