//! The directories behind `${privateDirectory}`: `ROOT/HASH/SERVER`, with one hash for each owner or session.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock, PoisonError};

use aws_lc_rs::digest::{SHA256, digest};
use common::caller::Owner;
use common::util::hex;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

/// The file that says whose directory it is. A server's name cannot contain a dot.
const USER_FILE: &str = "user.json";
const HASH_BYTES: usize = 16;

/// The owner or session for which a server's process runs. The serialized form is stored, and names the directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerUser {
    /// The owner.
    pub owner: Owner,
    /// The [`crate::ToolCaller::session`], for a server with `per = "session"`.
    pub session: Option<String>,
}

impl ServerUser {
    fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("plain data serializes to JSON")
    }

    fn directory(&self, root: &Path) -> PathBuf {
        root.join(hex::encode(
            &digest(&SHA256, &self.to_json()).as_ref()[..HASH_BYTES],
        ))
    }
}

/// A node's private directories. All methods block.
#[derive(Default)]
pub(crate) struct PrivateDirectories {
    pub root: OnceLock<PathBuf>,
    /// The root of a process that has no data directory.
    temporary: Mutex<Option<TempDir>>,
}

impl PrivateDirectories {
    /// Returns the absolute path of a directory, and creates it if necessary.
    pub fn create(&self, user: &ServerUser, server: &str) -> io::Result<PathBuf> {
        let mut temporary = self
            .temporary
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let root = match (self.root.get(), &*temporary) {
            (Some(root), _) => root.as_path(),
            (None, Some(directory)) => directory.path(),
            (None, None) => temporary
                .insert(TempDir::with_prefix("mcp-v8-servers-")?)
                .path(),
        };
        let parent = user.directory(root);
        let directory = parent.join(server);
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&directory)?;
        // An erasure finds the directory through this file, so it must be durable before the server writes anything.
        let label = parent.join(USER_FILE);
        if fs::read(&label).ok() != Some(user.to_json()) {
            fs::write(&label, user.to_json())?;
            fs::File::open(&label)?.sync_all()?;
        }
        directory.canonicalize()
    }

    /// The users that have a directory. Entries that this module did not create are ignored.
    pub fn users(&self) -> io::Result<Vec<ServerUser>> {
        let Some(root) = self.root.get().filter(|root| root.is_dir()) else {
            return Ok(Vec::new());
        };
        let mut users = Vec::new();
        for entry in fs::read_dir(root)? {
            let path = entry?.path();
            let json = fs::read(path.join(USER_FILE)).unwrap_or_default();
            let user = serde_json::from_slice::<ServerUser>(&json).ok();
            users.extend(user.filter(|user| user.directory(root) == path));
        }
        Ok(users)
    }

    /// Deletes a user's directories. The label goes last, so that another attempt finds what this one leaves.
    pub fn delete(&self, user: &ServerUser) -> io::Result<()> {
        let Some(parent) = self.root.get().map(|root| user.directory(root)) else {
            return Ok(());
        };
        for entry in fs::read_dir(&parent)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())?;
            }
        }
        fs::remove_dir_all(parent)
    }

    pub fn delete_temporary(&self) -> io::Result<()> {
        let temporary = self
            .temporary
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        temporary.map_or(Ok(()), TempDir::close)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_user_has_a_stable_directory_and_foreign_entries_stay() {
        let root = tempfile::tempdir().unwrap();
        let directories = PrivateDirectories {
            root: root.path().to_owned().into(),
            ..Default::default()
        };
        let user = |owner: &str, session: Option<&str>| ServerUser {
            owner: owner.parse().unwrap(),
            session: session.map(str::to_owned),
        };
        let users = [
            user("ada", None),
            user("../ada", None),
            user("ada", Some("session 1")),
        ];
        let paths = users
            .each_ref()
            .map(|user| directories.create(user, "memory").unwrap());
        assert!(
            paths[0].ends_with("757701026b7abc73b9c2e508d9f5d0f9/memory"),
            "{paths:?}"
        );
        let copy = root.path().join("copy");
        fs::create_dir(&copy).unwrap();
        fs::write(copy.join(USER_FILE), users[0].to_json()).unwrap();
        assert_eq!(directories.users().unwrap().len(), 3);
        directories.delete(&users[0]).unwrap();
        assert_eq!(paths.map(|path| path.exists()), [false, true, true]);
        assert!(copy.exists());
    }
}
