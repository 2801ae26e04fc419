//! Knows where a mount has `.env` files and repositories. After the first walk, it reads only directories that changed.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;

use super::names::{self, GIT_MARKERS};
use super::stamp::{Identity, Stamp, identity};

const DIRECTORIES_MAX: usize = 500_000;
/// A tree of sources enters no further directories once it has this many, except those near the root.
const SOURCE_DIRECTORIES_MAX: usize = 20_000;
const SOURCE_DEPTH_MIN: usize = 2;
/// Checking this many directories without a watch costs about as much as one file operation of a worker.
const POLLED_CHEAP_MAX: usize = 64;
const WATCHES_LIMIT_FILE: &str = "/proc/sys/fs/inotify/max_user_watches";
/// The types of file systems whose changes by other machines inotify misses: NFS, SMB, CIFS, SMB2, 9p, Ceph, Lustre,
/// VirtualBox, and FUSE, which includes the shared folders of Docker Desktop.
const REMOTE_FILE_SYSTEMS: [u32; 9] = [
    0x6969,
    0x517b,
    0xff53_4d42,
    0xfe53_4d42,
    0x0102_1997,
    0x00c3_6400,
    0x0bd0_0bd0,
    0x786f_4256,
    0x6573_5546,
];

/// What a directory holds that may need protection.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Findings {
    /// The entries with the name of a `.env` file, except directories.
    pub secrets: Vec<OsString>,
    /// Those of them that are symbolic links.
    pub secret_links: Vec<OsString>,
    /// The spellings of `.git` among its entries.
    pub dot_gits: Vec<OsString>,
    pub is_git_directory: bool,
    /// The node cannot list it, so it may hold anything.
    pub is_unlisted: bool,
}

struct Directory {
    identity: Identity,
    watch: Option<i32>,
    children: BTreeSet<OsString>,
}

pub(super) struct Tree {
    root: PathBuf,
    has_only_sources: bool,
    directories: HashMap<PathBuf, Directory>,
    /// Only the directories with any finding.
    pub findings: BTreeMap<PathBuf, Findings>,
    /// The entries of the root beneath which a name has changed. The user of the tree clears this.
    pub changed_tops: BTreeSet<OsString>,
    outdated: BTreeSet<PathBuf>,
    inotify: Option<OwnedFd>,
    /// A directory has two paths while it moves, or if it is mounted twice.
    watches: HashMap<i32, Vec<PathBuf>>,
    watches_max: usize,
    /// The directories without a watch.
    polled: HashMap<PathBuf, Stamp>,
    is_remote: HashMap<u64, bool>,
}

impl Tree {
    pub fn new(root: PathBuf) -> Self {
        let limit = std::fs::read_to_string(WATCHES_LIMIT_FILE).unwrap_or_default();
        Self {
            outdated: BTreeSet::from([root.clone()]),
            root,
            has_only_sources: false,
            directories: HashMap::new(),
            findings: BTreeMap::new(),
            changed_tops: BTreeSet::new(),
            inotify: inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok(),
            watches: HashMap::new(),
            // The user's editors and build tools share this limit.
            watches_max: limit.trim().parse::<usize>().unwrap_or(8192) / 2,
            polled: HashMap::new(),
            is_remote: HashMap::new(),
        }
    }

    /// A tree that omits installed packages and git's own files, and whose first walk is short even in a large mount.
    pub fn of_sources(root: PathBuf) -> Self {
        let whole = Self::new(root);
        Self {
            has_only_sources: true,
            watches_max: whole.watches_max / 4,
            ..whole
        }
    }

    /// Whether a refresh is slow even if nothing has changed.
    pub fn is_mostly_polled(&self) -> bool {
        self.polled.len() > POLLED_CHEAP_MAX
    }

    fn omits(&self, directory: &Path) -> bool {
        let relative = directory.strip_prefix(&self.root).unwrap_or(directory);
        let is_full = self.directories.len() >= SOURCE_DIRECTORIES_MAX
            && relative.iter().count() > SOURCE_DEPTH_MIN
            && !self.directories.contains_key(directory);
        is_full || names::is_in_packages(relative) || relative.ends_with(".git")
    }

    pub fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.directories.keys()
    }

    /// Catches up with the file system.
    pub fn refresh(&mut self) -> io::Result<()> {
        self.read_events();
        let changed = self.polled.iter().filter(|(_, stamp)| !stamp.is_current());
        self.outdated.extend(changed.map(|(path, _)| path.clone()));
        // The host may have replaced the root, or mounted something on it.
        let known = self.directories.get(&self.root).map(|root| root.identity);
        if known != self.root.metadata().ok().as_ref().map(identity) {
            self.outdated.insert(self.root.clone());
        }
        while let Some(path) = self.outdated.pop_first() {
            if let Err(error) = self.read(&path) {
                self.outdated.insert(path);
                return Err(error);
            }
        }
        Ok(())
    }

    fn read_events(&mut self) {
        let Some(descriptor) = &self.inotify else {
            return;
        };
        let mut buffer = [MaybeUninit::uninit(); 16 << 10];
        let mut reader = inotify::Reader::new(descriptor, &mut buffer);
        loop {
            let event = match reader.next() {
                Err(Errno::AGAIN) => return,
                Ok(event) if !event.events().contains(ReadFlags::QUEUE_OVERFLOW) => event,
                lost => {
                    self.outdated.extend(self.directories.keys().cloned());
                    match lost {
                        Ok(_) => continue,
                        Err(_) => return,
                    }
                }
            };
            let name = event.file_name().map(|name| name.to_bytes());
            let is_notable = event.events().contains(ReadFlags::ISDIR)
                || name.map(OsStr::from_bytes).is_none_or(is_notable_name);
            for path in self.watches.get(&event.wd()).into_iter().flatten() {
                self.changed_tops.extend(top_of(&self.root, path));
                if is_notable {
                    self.outdated.insert(path.clone());
                }
            }
        }
    }

    /// Lists one directory, and schedules its new subdirectories.
    fn read(&mut self, path: &Path) -> io::Result<()> {
        let parent = path
            .parent()
            .and_then(|parent| self.directories.get(parent));
        let is_listed = |(parent, name): (&Directory, &OsStr)| parent.children.contains(name);
        if path != self.root && !parent.zip(path.file_name()).is_some_and(is_listed) {
            return Ok(());
        }
        if self.has_only_sources && self.omits(path) {
            return Ok(());
        }
        self.changed_tops.extend(top_of(&self.root, path));
        let metadata = path.symlink_metadata();
        let is_denied = |error: &io::Error| error.kind() == io::ErrorKind::PermissionDenied;
        let current = match metadata {
            Ok(metadata) if metadata.is_dir() => identity(&metadata),
            Err(error) if is_denied(&error) => Identity::default(),
            Err(error) if !is_gone(&error) => return Err(error),
            _ => {
                self.forget(path);
                return Ok(());
            }
        };
        let known = self.directories.get(path).map(|known| known.identity);
        if known != Some(current) {
            self.forget(path);
        }
        if self.directories.len() > DIRECTORIES_MAX {
            return Err(io::Error::other(format!(
                "it has more than {DIRECTORIES_MAX} directories"
            )));
        }
        // The watch or the stamp comes first, so that no change during the listing is missed.
        let watch = self.watch(path, current.0);
        let stamp = watch.is_none().then(|| Stamp::of(path.to_owned()));
        let (findings, children) = match list(path) {
            Ok(listed) => listed,
            Err(error) if is_gone(&error) => Default::default(),
            Err(error) if is_denied(&error) => {
                let findings = Findings {
                    is_unlisted: true,
                    ..Findings::default()
                };
                (findings, BTreeSet::new())
            }
            Err(error) => return Err(error),
        };
        // A change of permissions causes no event.
        let stamp = stamp.or_else(|| findings.is_unlisted.then(|| Stamp::of(path.to_owned())));
        match stamp {
            Some(stamp) => self.polled.insert(path.to_owned(), stamp),
            None => self.polled.remove(path),
        };
        match findings == Findings::default() {
            true => self.findings.remove(path),
            false => self.findings.insert(path.to_owned(), findings),
        };
        if let Some(previous) = self.directories.remove(path) {
            if previous.watch != watch {
                self.unwatch(path, previous.watch);
            }
            for name in previous.children.difference(&children) {
                self.forget(&path.join(name));
            }
        }
        let paths = children.iter().map(|name| path.join(name));
        let unknown = paths.filter(|child| !self.directories.contains_key(child));
        self.outdated.extend(unknown);
        let directory = Directory {
            identity: current,
            watch,
            children,
        };
        self.directories.insert(path.to_owned(), directory);
        Ok(())
    }

    fn watch(&mut self, path: &Path, device: u64) -> Option<i32> {
        let is_remote = *self.is_remote.entry(device).or_insert_with(|| {
            let found = rustix::fs::statfs(path);
            found.is_ok_and(|found| REMOTE_FILE_SYSTEMS.contains(&(found.f_type as u32)))
        });
        let is_watched = |known: &Directory| known.watch.is_some();
        let has_room = self.watches.len() < self.watches_max
            || self.directories.get(path).is_some_and(is_watched);
        let descriptor = self.inotify.as_ref().filter(|_| has_room && !is_remote)?;
        let names = WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVE;
        let own = WatchFlags::MOVE_SELF | WatchFlags::DELETE_SELF;
        let flags = names | own | WatchFlags::ONLYDIR | WatchFlags::DONT_FOLLOW;
        let watch = inotify::add_watch(descriptor, path, flags).ok()?;
        let paths = self.watches.entry(watch).or_default();
        if !paths.iter().any(|known| known == path) {
            paths.push(path.to_owned());
        }
        Some(watch)
    }

    fn unwatch(&mut self, path: &Path, watch: Option<i32>) {
        if let (Some(watch), Some(descriptor)) = (watch, &self.inotify)
            && let Some(paths) = self.watches.get_mut(&watch)
        {
            paths.retain(|known| known != path);
            if paths.is_empty() {
                self.watches.remove(&watch);
                // The kernel has already removed the watch of a deleted directory.
                let _ = inotify::remove_watch(descriptor, watch);
            }
        }
    }

    fn forget(&mut self, top: &Path) {
        let mut paths = vec![top.to_owned()];
        while let Some(path) = paths.pop() {
            if let Some(directory) = self.directories.remove(&path) {
                self.findings.remove(&path);
                self.polled.remove(&path);
                self.unwatch(&path, directory.watch);
                paths.extend(directory.children.iter().map(|name| path.join(name)));
            }
        }
    }
}

fn top_of(root: &Path, path: &Path) -> Option<OsString> {
    Some(path.strip_prefix(root).ok()?.iter().next()?.to_owned())
}

pub(super) fn is_gone(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
    )
}

fn is_notable_name(name: &OsStr) -> bool {
    // Most names are ruled out without an allocation.
    let is_candidate = match name.as_bytes() {
        [b'.', ..] => true,
        [.., b'.', b'e' | b'E', b'n' | b'N', b'v' | b'V'] => true,
        bytes => bytes.len() <= 12 && !bytes.contains(&b'.') || !bytes.is_ascii(),
    };
    is_candidate && {
        let folded = names::fold(name);
        folded.starts_with(".env")
            || folded.ends_with(".env")
            || matches!(folded.as_str(), ".git" | "commondir")
            || GIT_MARKERS.contains(&folded.as_str())
    }
}

/// Returns a directory's findings and subdirectories.
fn list(directory: &Path) -> io::Result<(Findings, BTreeSet<OsString>)> {
    let (mut findings, mut children) = (Findings::default(), BTreeSet::new());
    let mut has_marker = false;
    for entry in directory.read_dir()? {
        let entry = entry?;
        let name = entry.file_name();
        let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if is_notable_name(&name) {
            has_marker = true;
            if names::is_dot_git(&name) {
                findings.dot_gits.push(name.clone());
            } else if names::is_secret_name(&name) && !is_directory {
                findings.secrets.push(name.clone());
                if entry.file_type().is_ok_and(|kind| kind.is_symlink()) {
                    findings.secret_links.push(name.clone());
                }
            }
        }
        if is_directory {
            children.insert(name);
        }
    }
    let is_dot_git = directory.file_name().is_some_and(names::is_dot_git);
    findings.is_git_directory = is_dot_git || (has_marker && names::is_git_directory(directory));
    Ok((findings, children))
}
