//! Reads what a git repository adds to the `.gitignore` files: its index, its exclude files and its configuration.
//!
//! Running git instead would execute programs that the configuration names. All functions block.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use gix_config::Source;
use gix_config::file::{Metadata, includes, init};
use gix_config::path::interpolate;
use sha2::{Digest as _, Sha256};

/// Maximum size of a file of ignore rules.
pub const RULES_BYTES_MAX: u64 = 4 << 20;
/// Maximum size of a workspace's index.
pub const INDEX_BYTES_MAX: u64 = 64 << 20;
/// Maximum size of a workspace's index in version 4, whose paths can expand to the square of that size.
const COMPRESSED_INDEX_BYTES_MAX: usize = 128 << 10;

/// The settings of one working tree.
#[derive(Default)]
pub struct Repository {
    /// The absolute paths in the index.
    pub tracked: BTreeSet<PathBuf>,
    /// The contents of the user's and the repository's exclude files, in order of rising precedence.
    pub excludes: Vec<Vec<u8>>,
    /// The value of `core.ignoreCase`.
    pub ignores_case: bool,
}

/// Reads a small file. As for git, one that cannot be read is empty.
pub fn read_optional(path: &Path) -> Vec<u8> {
    let mut bytes = Vec::new();
    let file = File::options()
        .read(true)
        .custom_flags(libc::O_NONBLOCK)
        .open(path);
    match file.and_then(|file| file.take(RULES_BYTES_MAX).read_to_end(&mut bytes)) {
        Ok(_) => bytes,
        Err(_) => Vec::new(),
    }
}

/// Finds the git directory of a working tree. In a submodule or a linked worktree, `.git` is a file that names it.
pub fn git_directory(tree: &Path) -> Option<PathBuf> {
    let mut directory = tree.join(".git");
    if directory.is_file() {
        let pointer = read_optional(&directory);
        directory = tree.join(OsStr::from_bytes(
            pointer.strip_prefix(b"gitdir:")?.trim_ascii(),
        ));
    }
    directory.join("HEAD").exists().then_some(directory)
}

/// The directory with the settings and hooks that all worktrees of a repository share.
pub fn common_directory(git_directory: &Path) -> PathBuf {
    let relative = read_optional(&git_directory.join("commondir"));
    git_directory.join(OsStr::from_bytes(relative.trim_ascii()))
}

/// A path from the node's environment.
pub fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name)
        .filter(|value| !value.is_empty())
        .map(PathBuf::from)
}

/// The limits for decoding an index.
pub fn index_options() -> gix_index::decode::Options {
    gix_index::decode::Options {
        thread_limit: Some(1),
        alloc_limit_bytes: Some(4 * INDEX_BYTES_MAX as usize),
        ..Default::default()
    }
}

fn index_paths(index: &gix_index::State, tree: &Path) -> BTreeSet<PathBuf> {
    let entries = index.entries().iter();
    entries
        .map(|entry| tree.join(OsStr::from_bytes(entry.path(index))))
        .collect()
}

/// The paths in an index from a workspace. Any code may have written it, so one that is malformed tracks nothing.
pub fn workspace_index(bytes: &[u8]) -> BTreeSet<PathBuf> {
    if bytes.starts_with(b"DIRC\0\0\0\x04") && bytes.len() > COMPRESSED_INDEX_BYTES_MAX {
        return BTreeSet::new();
    }
    let hash = match bytes.split_last_chunk::<32>() {
        Some((body, checksum)) if Sha256::digest(body)[..] == checksum[..] => {
            gix_hash::Kind::Sha256
        }
        _ => gix_hash::Kind::Sha1,
    };
    let parse = || {
        let time = SystemTime::UNIX_EPOCH.into();
        let parsed = gix_index::State::from_bytes(bytes, time, hash, index_options());
        Some(index_paths(&parsed.ok()?.0, Path::new("")))
    };
    std::panic::catch_unwind(parse)
        .ok()
        .flatten()
        .unwrap_or_default()
}

impl Repository {
    /// Reads the settings of a working tree. Without a git directory, only those of the node's user apply.
    pub fn open(tree: &Path, git_directory: Option<&Path>) -> io::Result<Self> {
        let common = git_directory.map(common_directory);
        let config = configuration(git_directory, common.as_deref())?;
        let user_excludes =
            user_file(config.path("core.excludesFile"), "git/ignore").map(|path| tree.join(path));
        let excludes = [
            user_excludes,
            common.map(|common| common.join("info/exclude")),
        ];
        let mut tracked = BTreeSet::new();
        if let Some(directory) = git_directory {
            let hash = match config.string("extensions.objectFormat") {
                Some(format) if format == "sha256" => gix_hash::Kind::Sha256,
                _ => gix_hash::Kind::Sha1,
            };
            let index = gix_index::File::at_or_default(
                directory.join("index"),
                hash,
                true,
                index_options(),
            );
            let index = index
                .map_err(|error| io::Error::other(format!("git's index is unreadable: {error}")))?;
            tracked = index_paths(&index, tree);
        }
        Ok(Self {
            tracked,
            excludes: excludes
                .iter()
                .flatten()
                .map(|path| read_optional(path))
                .collect(),
            ignores_case: matches!(config.boolean("core.ignoreCase"), Ok(Some(true))),
        })
    }
}

/// Locates the file that a setting names, or else its default in the user's configuration directory.
pub fn user_file(setting: Option<gix_config::Path>, default: &str) -> Option<PathBuf> {
    let home = variable("HOME");
    match setting {
        Some(path) => path.interpolate(path_context(home.as_deref())).ok(),
        None => variable("XDG_CONFIG_HOME")
            .or_else(|| Some(home?.join(".config")))
            .map(|directory| directory.join(default)),
    }
}

fn path_context(home: Option<&Path>) -> interpolate::Context<'_> {
    interpolate::Context {
        home_dir: home,
        ..Default::default()
    }
}

/// Reads the configuration that git would use if the node's user ran it.
pub fn configuration(
    git_directory: Option<&Path>,
    common: Option<&Path>,
) -> io::Result<gix_config::File> {
    let home = variable("HOME");
    let paths = path_context(home.as_deref());
    let locate = |source: Source| source.storage_location(&mut |name| std::env::var_os(name));
    // The library may run git to find the system's file.
    let system = variable("GIT_CONFIG_SYSTEM").unwrap_or_else(|| "/etc/gitconfig".into());
    let files = [
        (
            Source::System,
            variable("GIT_CONFIG_NOSYSTEM").is_none().then_some(system),
        ),
        (Source::Git, locate(Source::Git)),
        (Source::User, locate(Source::User)),
        (
            Source::Local,
            common.map(|directory| directory.join("config")),
        ),
        (
            Source::Worktree,
            git_directory.map(|directory| directory.join("config.worktree")),
        ),
    ];
    let files = files.into_iter().filter_map(|(source, path)| {
        Some(Metadata::from(source).at(path.filter(|path| path.is_file())?))
    });
    let head = git_directory.map(|directory| read_optional(&directory.join("HEAD")));
    let head = String::from_utf8(head.unwrap_or_default()).unwrap_or_default();
    let conditions = includes::conditional::Context {
        git_dir: git_directory,
        branch_name: head
            .strip_prefix("ref:")
            .and_then(|name| name.trim().try_into().ok()),
    };
    let mut options = init::Options {
        includes: includes::Options::no_follow(),
        lossy: true,
        ignore_io_errors: true,
    };
    let invalid = |error| io::Error::other(format!("git's configuration is invalid: {error}"));
    let mut config = gix_config::File::from_paths_metadata(files, options)
        .map_err(invalid)?
        .unwrap_or_default();
    if let Some(overrides) = gix_config::File::from_env(options).map_err(invalid)? {
        config.append(overrides).map_err(invalid)?;
    }
    // Includes come last, because a condition in the user's file can test the repository's remotes.
    options.includes = includes::Options::follow(paths, conditions);
    config.resolve_includes(options).map_err(invalid)?;
    Ok(config)
}
