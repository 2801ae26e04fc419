//! The location of a backup, as given on the command line.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use storage::{MalformedObjectUrl, ObjectUrl};
use stored_data::backup::{Error, Source};

/// A backup location: a local path or an S3 URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupLocation {
    /// A file or a directory.
    Path(PathBuf),
    /// An object or a key prefix in a bucket.
    Bucket(ObjectUrl),
}

impl BackupLocation {
    /// Returns a source for reading the backup at this location.
    pub async fn source(&self) -> Result<Source, Error> {
        match self {
            Self::Path(path) => Ok(Source::file(path)),
            Self::Bucket(url) => Source::object(url).await,
        }
    }
}

impl FromStr for BackupLocation {
    type Err = MalformedObjectUrl;

    fn from_str(text: &str) -> Result<Self, MalformedObjectUrl> {
        if ObjectUrl::has_scheme(text) {
            return text.parse().map(Self::Bucket);
        }
        Ok(Self::Path(PathBuf::from(text)))
    }
}

impl fmt::Display for BackupLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Path(path) => write!(f, "{}", path.display()),
            Self::Bucket(url) => write!(f, "{url}"),
        }
    }
}
