//! Chooses the default data directory.

use std::env;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

use crate::util::hex;

/// The directory, inside the default one, that has a data directory for each project of stdio clients.
const PROJECTS: &str = "stdio-projects";
/// How much of a project's name, and of its path's hash, its data directory has.
const NAME_CHARACTERS_MAX: usize = 32;
const HASH_BYTES: usize = 8;

/// The default data directory: `mcp-v8` in the user's data directory.
///
/// Earlier releases used [`temporary_directory`]. That directory is still used if it exists and the new one does not,
/// or if the user has no home directory.
pub fn default_directory() -> PathBuf {
    let absolute = |name| {
        let path = env::var_os(name).map(PathBuf::from);
        path.filter(|path| path.is_absolute())
    };
    let data = absolute("XDG_DATA_HOME").or_else(|| Some(absolute("HOME")?.join(".local/share")));
    choose(data, temporary_directory())
}

/// The fallback data directory, under the system's temporary directory. A reboot may erase it.
pub fn temporary_directory() -> PathBuf {
    env::temp_dir().join("mcp-v8-heaps")
}

/// The data directory of the stdio clients that start in `working_directory`, relative to the default one.
///
/// `/` is no project, so its clients use the default directory itself. Containers and desktop applications start there.
/// Data is found by this name, so it must never change.
pub fn project_subdirectory(working_directory: &Path) -> Option<PathBuf> {
    let name = working_directory.file_name()?.to_string_lossy();
    let name: String = name
        .chars()
        .filter(|letter| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_'))
        .take(NAME_CHARACTERS_MAX)
        .collect();
    let hash = Sha256::digest(working_directory.as_os_str().as_bytes());
    let hash = hex::encode(&hash[..HASH_BYTES]);
    Some(Path::new(PROJECTS).join(format!("{name}.{hash}").trim_start_matches(['.', '-'])))
}

/// A default directory, followed by the directories of its projects. Blocks on disk I/O.
pub fn with_project_directories(default: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let projects = std::fs::read_dir(default.join(PROJECTS)).into_iter();
    let projects = projects.flatten().flatten().map(|entry| entry.path());
    std::iter::once(default.to_owned()).chain(projects)
}

/// If `directory` is a project's, and the default directory around it has data of its own, says how to reach that data.
pub fn other_data_notice(directory: &Path) -> Option<String> {
    let projects = directory.parent().filter(|path| path.ends_with(PROJECTS))?;
    let default = projects.parent()?;
    default.join("node.json").exists().then(|| {
        format!(
            "This project has its own sessions. To use those of an HTTP server or of a release before 0.8.0 instead, \
             start mcp-v8 with `--directory-path {}`.",
            default.display()
        )
    })
}

/// Whether `path` is a directory that the current user owns, and not a symbolic link.
pub fn is_own_directory(path: &Path) -> bool {
    std::fs::symlink_metadata(path).is_ok_and(|directory| {
        directory.is_dir() && directory.uid() == rustix::process::getuid().as_raw()
    })
}

fn choose(data: Option<PathBuf>, temporary: PathBuf) -> PathBuf {
    match data.map(|data| data.join("mcp-v8")) {
        Some(own) if own.exists() || !is_own_directory(&temporary) => own,
        _ => temporary,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_project_keeps_the_name_of_its_directory() {
        let of = |path: &str| project_subdirectory(Path::new(path));
        assert_eq!(of("/"), None);
        assert_eq!(
            of("/src/my shop"),
            Some("stdio-projects/myshop.1c9bf6232b16b45b".into())
        );
        assert_eq!(
            of("/src/店"),
            Some("stdio-projects/99ee7dce6af4fd2d".into())
        );
    }

    #[test]
    fn uses_legacy_directory_until_new_one_exists() {
        let root = tempfile::tempdir().unwrap();
        let (data, temporary) = (root.path().join("data"), root.path().join("heaps"));
        let own = data.join("mcp-v8");
        let chosen = || choose(Some(data.clone()), temporary.clone());
        assert_eq!(choose(None, temporary.clone()), temporary, "no home");
        assert_eq!(chosen(), own);
        std::fs::create_dir(&temporary).unwrap();
        assert_eq!(chosen(), temporary);
        std::fs::create_dir_all(&own).unwrap();
        assert_eq!(chosen(), own);
    }
}
