//! Tracks which of the databases in `state/` is the active one.
//!
//! Each database has a numbered directory. `CURRENT` holds the number of the active database and is replaced by an
//! atomic rename, so it always names a complete database. Any other directories are leftovers.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use base::files::{create_directory, sync_directory};

use super::base::{Base, DATA, Header};
use super::{OpenError, StoreError};

const CURRENT: &str = "CURRENT";
const CURRENT_NEW: &str = "CURRENT.new";
/// A directory whose presence means that the first database has never been used.
const UNFINISHED: &str = "unfinished";

/// The `state/` subdirectory of a data directory.
#[derive(Clone, Debug)]
pub(super) struct Directory {
    path: PathBuf,
}

impl Directory {
    /// Whether the directory is missing or has no database.
    pub fn is_empty(path: &Path) -> Result<bool, StoreError> {
        let directory = Self {
            path: path.to_owned(),
        };
        Ok(!path.try_exists()? || directory.numbers()?.is_empty())
    }

    /// Opens or creates the directory and its active database, and deletes leftovers.
    pub fn open(path: &Path) -> Result<(Self, Base, Header), OpenError> {
        create_directory(path).map_err(StoreError::from)?;
        let directory = Self {
            path: path.to_owned(),
        };
        let (base, header) = match directory.current()? {
            Some(number) => {
                directory.clean(number).map_err(StoreError::from)?;
                Base::open(&directory.database(number))?
            }
            None => directory.create_first()?,
        };
        Ok((directory, base, header))
    }

    fn current(&self) -> Result<Option<u64>, OpenError> {
        match fs::read_to_string(self.path.join(CURRENT)) {
            Ok(text) => {
                let number = text.trim().parse::<u64>().ok();
                let path = self.path.clone();
                let number = number.ok_or(OpenError::CurrentMalformed { path })?;
                // sled would silently replace a missing data file with an empty one.
                let database = self.database(number);
                for path in [database.clone(), database.join(DATA)] {
                    if !path.try_exists().map_err(StoreError::from)? {
                        return Err(OpenError::DatabaseMissing { path });
                    }
                }
                Ok(Some(number))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StoreError::from(error).into()),
        }
    }

    /// Creates the first database. The marker distinguishes an interrupted creation from a lost `CURRENT`.
    fn create_first(&self) -> Result<(Base, Header), OpenError> {
        let first = self.database(1);
        let marker = self.path.join(UNFINISHED);
        for number in self.numbers().map_err(StoreError::from)? {
            // An interrupted start of 0.3.0 can leave an unused database without the marker.
            if number != 1 || !(marker.is_dir() || Base::open(&first)?.1.is_unused()) {
                let path = self.path.clone();
                return Err(OpenError::CurrentMissing { path });
            }
            fs::remove_dir_all(&first).map_err(StoreError::from)?;
        }
        fs::create_dir_all(&marker).map_err(StoreError::from)?;
        sync_directory(&self.path).map_err(StoreError::from)?;
        let opened = Base::open(&first)?;
        self.switch(1).map_err(StoreError::from)?;
        self.clean(1).map_err(StoreError::from)?;
        Ok(opened)
    }

    fn clean(&self, current: u64) -> io::Result<()> {
        let marker = self.path.join(UNFINISHED);
        if marker.try_exists()? {
            fs::remove_dir_all(marker)?;
        }
        for number in self.numbers()? {
            if number != current {
                fs::remove_dir_all(self.database(number))?;
            }
        }
        match fs::remove_file(self.path.join(CURRENT_NEW)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        sync_directory(&self.path)
    }

    fn numbers(&self) -> io::Result<Vec<u64>> {
        let mut numbers = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let name = entry?.file_name();
            numbers.extend(
                name.to_str()
                    .filter(|name| base::files::is_number(name))
                    .and_then(|name| name.parse::<u64>().ok()),
            );
        }
        Ok(numbers)
    }

    /// Returns the path of a database.
    pub fn database(&self, number: u64) -> PathBuf {
        self.path.join(number.to_string())
    }

    /// Creates an empty directory for a new, inactive database, and returns its number.
    pub fn create_next(&self) -> io::Result<u64> {
        let last = self.numbers()?.into_iter().max().unwrap_or(0);
        let next = last + 1;
        fs::create_dir(self.database(next))?;
        Ok(next)
    }

    /// Atomically and durably makes a database the active one.
    pub fn switch(&self, number: u64) -> io::Result<()> {
        sync_directory(&self.path)?;
        let new = self.path.join(CURRENT_NEW);
        let mut file = File::create(&new)?;
        writeln!(file, "{number}")?;
        file.sync_all()?;
        fs::rename(&new, self.path.join(CURRENT))?;
        sync_directory(&self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_marker_allows_discarding_a_database() {
        let root = tempfile::tempdir().expect("create a temporary directory");
        let (directory, base, mut header) = Directory::open(root.path()).expect("create the state");
        header.change(&[1], None, Some(b"value"));
        base.write(std::iter::empty(), &header)
            .expect("write the header");
        drop(base);
        fs::remove_file(directory.path.join(CURRENT)).expect("remove CURRENT");
        assert!(matches!(
            Directory::open(root.path()),
            Err(OpenError::CurrentMissing { .. })
        ));

        fs::create_dir(directory.path.join(UNFINISHED)).expect("create the marker");
        let (_, _, header) = Directory::open(root.path()).expect("create the state again");
        assert!(header.is_unused());
    }
}
