//! The files of a chat. A chat without a session has an empty workspace, and reading creates none.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use base::erased::boxed;
use bytes::Bytes;
use common::error_code::{CallerError as _, ErrorCode};
use common::util::file_text::FileEncoding;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use runs::files::{self, Download, FileTarget, Files, Upload, UploadFormat};
use runs::workspace::{Conditions, Entry, EntryKind, FileLookup, FilePath, Refusal};

use super::{Chat, Error, shown_path};

const SEARCH_RESULTS_MAX: usize = 100;

/// A file or a directory of a chat.
pub struct FoundFile {
    /// The absolute path.
    pub path: String,
    /// The last component of the path.
    pub name: String,
    /// Whether it is a directory, or a symbolic link that leads to no file.
    pub is_directory: bool,
    /// The size of a file.
    pub bytes: u64,
    /// The modification time, in milliseconds since the Unix epoch.
    pub modified_ms: u64,
}

impl FoundFile {
    /// Without an entry, it is a symbolic link that leads nowhere.
    fn new(path: String, entry: Option<&Entry>) -> Self {
        Self {
            name: path.rsplit('/').next().unwrap_or_default().to_owned(),
            path,
            is_directory: entry.is_none_or(|entry| entry.kind != EntryKind::File),
            bytes: entry.map_or(0, |entry| entry.bytes),
            modified_ms: entry.map_or(0, |entry| entry.modified_ms),
        }
    }
}

/// A search for files by name.
pub struct FileSearch {
    /// A part of the name, in any case.
    pub text: String,
    /// Whether to find only directories, or only files.
    pub is_directory: Option<bool>,
    /// Whether to include names that start with a dot, and everything below them.
    pub includes_hidden: bool,
    /// Maximum number of results.
    pub results_max: usize,
}

impl Chat {
    /// Lists a directory.
    ///
    /// # Errors
    /// The path does not exist or is a file, or the session cannot be inspected.
    #[boxed]
    pub async fn list(&self, directory: &FilePath) -> Result<Vec<FoundFile>, Error> {
        let entries = self.entries(directory, false).await?;
        Ok(below(directory, &entries).collect())
    }

    /// Finds names below a directory. Names that start with the text come first, and then shorter ones.
    ///
    /// # Errors
    /// As for [`Self::list`].
    #[boxed]
    pub async fn search(
        &self,
        directory: &FilePath,
        search: FileSearch,
    ) -> Result<Vec<FoundFile>, Error> {
        let mut entries = self.entries(directory, true).await?;
        if !search.includes_hidden {
            entries.retain(|entry| !entry.name.split('/').any(|name| name.starts_with('.')));
        }
        let text = search.text.trim().to_lowercase();
        let mut matches: Vec<_> = below(directory, &entries)
            .filter(|file| {
                search
                    .is_directory
                    .is_none_or(|wanted| wanted == file.is_directory)
            })
            .filter_map(|file| Some((file.name.to_lowercase().find(&text)?, file)))
            .collect();
        matches.sort_by_key(|(position, file)| (*position > 0, file.name.len()));
        matches.truncate(search.results_max.min(SEARCH_RESULTS_MAX));
        Ok(matches.into_iter().map(|(_, file)| file).collect())
    }

    /// Whether the path is a file.
    ///
    /// # Errors
    /// The session cannot be inspected.
    #[boxed]
    pub async fn has_file(&self, path: &FilePath) -> Result<bool, Error> {
        match self.file(path).await {
            Ok(_) => Ok(true),
            Err(error) if matches!(error.errno(), Some("ENOENT" | "ENOTDIR" | "EISDIR")) => {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the size of a file, its encoding unless it is binary, and its contents.
    ///
    /// # Errors
    /// The path is not a file, or its contents are unavailable.
    #[boxed]
    pub async fn download(
        &self,
        path: &FilePath,
    ) -> Result<(u64, Option<FileEncoding>, Download), Error> {
        let file = self.file(path).await?;
        let bytes = file.bytes;
        let files = &self.services.files;
        let (encoding, contents) = files.read_with_encoding(file, 0..bytes).await?;
        Ok((bytes, encoding, contents))
    }

    /// Creates or replaces a file, and returns its size.
    ///
    /// # Errors
    /// The contents are incomplete or do not fit, or the change cannot be committed.
    #[boxed]
    pub async fn write(
        &self,
        path: FilePath,
        contents: BoxStream<'static, std::io::Result<Bytes>>,
    ) -> Result<u64, Error> {
        let bytes = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&bytes);
        let counted = contents.inspect_ok(move |chunk| {
            counter.fetch_add(chunk.len() as u64, Ordering::Relaxed);
        });
        let upload = Upload {
            form: UploadFormat::File,
            length: None,
            is_gzip_encoded: false,
            body: counted.boxed(),
        };
        let files = self.creating_files().await?;
        files.write(&self.caller, self.target(path), upload).await?;
        Ok(bytes.load(Ordering::Relaxed))
    }

    /// Creates a directory and its parents, unless they exist.
    ///
    /// # Errors
    /// A file is in the way, or the change cannot be committed.
    #[boxed]
    pub async fn create_directory(&self, path: FilePath) -> Result<(), Error> {
        let files = self.creating_files().await?;
        let target = self.target(path);
        files.create_directory(&self.caller, target).await?;
        Ok(())
    }

    /// Moves a file or a directory. It never replaces another.
    ///
    /// # Errors
    /// The source does not exist, the destination does, or the change cannot be committed.
    #[boxed]
    pub async fn move_to(&self, source: &FilePath, destination: FilePath) -> Result<(), Error> {
        let files = &self.services.files;
        let target = self.target(destination);
        let moved = files.move_to(&self.caller, source.clone(), target, false);
        moved.await.map_err(|error| not_found(error, source))?;
        Ok(())
    }

    /// Deletes a file, or a directory with its contents, and returns what it was.
    ///
    /// # Errors
    /// The path does not exist, or the change cannot be committed.
    #[boxed]
    pub async fn remove(&self, path: &FilePath) -> Result<FoundFile, Error> {
        let found = match self.find(path).await {
            Ok(found) => Some(found.itself),
            // A lookup follows symbolic links, so it misses one that leads nowhere.
            Err(error) if matches!(error.errno(), Some("ENOENT" | "ENOTDIR" | "ELOOP")) => None,
            Err(error) => return Err(error),
        };
        let target = self.target(path.clone());
        let removed = self.services.files.remove(&self.caller, target);
        removed.await.map_err(|error| not_found(error, path))?;
        Ok(FoundFile::new(shown_path(path), found.as_ref()))
    }

    pub(super) async fn file(&self, path: &FilePath) -> Result<Entry, Error> {
        let entry = self.find(path).await?.itself;
        if entry.kind == EntryKind::File {
            Ok(entry)
        } else {
            Err(wrong_kind(path, "EISDIR", "it is not a file"))
        }
    }

    async fn entries(&self, directory: &FilePath, is_deep: bool) -> Result<Vec<Entry>, Error> {
        let files = &self.services.files;
        let found = files.find(&self.caller, self.session(), directory, is_deep);
        match Box::pin(found).await {
            Ok(found) if found.itself.kind == EntryKind::File => {
                Err(wrong_kind(directory, "ENOTDIR", "it is not a directory"))
            }
            Ok(found) => Ok(found.below),
            Err(error) if lacks_session(&error) && *directory == FilePath::workspace() => {
                Ok(Vec::new())
            }
            Err(error) => Err(not_found(error, directory)),
        }
    }

    async fn find(&self, path: &FilePath) -> Result<FileLookup, Error> {
        let files = &self.services.files;
        let found = Box::pin(files.find(&self.caller, self.session(), path, false));
        found.await.map_err(|error| not_found(error, path))
    }

    /// The file service for a change that may create the session.
    async fn creating_files(&self) -> Result<Files, Error> {
        Box::pin(self.prepare_session()).await?;
        let template = self.template().map(str::to_owned);
        Ok(self.services.files.with_template(template))
    }

    fn target(&self, path: FilePath) -> FileTarget<'_> {
        FileTarget {
            session: self.session(),
            path,
            conditions: Conditions::default(),
            key: None,
        }
    }
}

fn below<'a>(
    directory: &FilePath,
    entries: &'a [Entry],
) -> impl Iterator<Item = FoundFile> + use<'a> {
    let directory = shown_path(directory);
    let found =
        move |entry: &Entry| FoundFile::new(format!("{directory}/{}", entry.name), Some(entry));
    entries.iter().map(found)
}

fn lacks_session(error: &files::Error) -> bool {
    error.code() == ErrorCode::SessionNotFound
}

/// Reports a missing session as a missing file.
fn not_found(error: files::Error, path: &FilePath) -> Error {
    if lacks_session(&error) {
        Refusal::NotFound { path: path.clone() }.into()
    } else {
        error.into()
    }
}

fn wrong_kind(path: &FilePath, errno: &'static str, why: &str) -> Error {
    let path = path.clone();
    let why = why.to_owned();
    Refusal::Kind { path, why, errno }.into()
}
