//! Copies what git would track of a project into a workspace.

use std::collections::BTreeSet;
use std::io::{self, BufWriter, Read as _, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use bytes::Bytes;
use common::caller::Caller;
use futures::StreamExt as _;
use rustix::fs::FileType;
use tar::{Builder, EntryType, Header};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::directory::{ProjectDirectory, is_git_path, is_staging_path};
use super::ignore::{PathFilter, WorkspaceRules};
use super::{Error, MOUNT, Projects, blocking};
use crate::files::{FileTarget, Upload, UploadFormat};
use crate::workspace::{Conditions, FilePath};

/// Directories of installed dependencies. If the project ignores one, the workspace gets a read-only link to it.
pub(super) const DEPENDENCIES: [&str; 2] = ["node_modules", ".venv"];
/// Each file counts as at least this size, so that the limit also bounds the number of files.
const FILE_BYTES_MIN: u64 = 512;
const CHUNK_BYTES: usize = 256 << 10;

/// Lists the paths of the files and links that are not ignored or are in git's index, in order.
pub(super) fn tracked_paths(
    project: &ProjectDirectory,
    bytes_max: u64,
) -> Result<Vec<String>, Error> {
    let mut filter = PathFilter::new(Some(project), WorkspaceRules::default())?;
    let mut directories = vec![PathBuf::new()];
    let mut paths = Vec::new();
    let mut bytes = 0_u64;
    while let Some(directory) = directories.pop() {
        let unreadable = |error: io::Error| Error::io(&directory.to_string_lossy(), error);
        for entry in std::fs::read_dir(project.path.join(&directory)).map_err(unreadable)? {
            let entry = entry.map_err(unreadable)?;
            let kind = entry.file_type().map_err(unreadable)?;
            let path = directory.join(entry.file_name());
            let text = path.to_string_lossy().into_owned();
            if is_git_path(&text)
                || is_staging_path(&text)
                || !filter.includes(&path, kind.is_dir())?
            {
                continue;
            }
            if kind.is_dir() {
                directories.push(path);
            } else if kind.is_file() || kind.is_symlink() {
                if path.to_str().is_none() {
                    return Err(Error::io(&text, io::Error::other("the name is not UTF-8")));
                }
                let size = entry.metadata().map_or(0, |metadata| metadata.len());
                bytes = bytes.saturating_add(size.max(FILE_BYTES_MIN));
                if bytes > bytes_max {
                    let what = "the project's files";
                    return Err(Error::TooLarge { what, bytes_max });
                }
                paths.push(text);
            }
        }
    }
    paths.sort();
    Ok(paths)
}

/// Lists the dependency directories that lie beside copied files and are not copied themselves.
pub(super) fn linked_dependencies(
    project: &ProjectDirectory,
    paths: &[String],
) -> Result<Vec<String>, Error> {
    // Each directory has a trailing slash, except the root, which is empty.
    let mut directories = BTreeSet::from([""]);
    for path in paths {
        directories.extend(path.match_indices('/').map(|(at, _)| &path[..=at]));
    }
    let mut linked = Vec::new();
    for directory in &directories {
        for path in DEPENDENCIES.map(|name| format!("{directory}{name}")) {
            let stat = project.stat(&path).map_err(|it| Error::io(&path, it))?;
            let is_directory = stat.is_some_and(|it| FileType::from_raw_mode(it.st_mode).is_dir());
            if is_directory && !directories.contains(format!("{path}/").as_str()) {
                linked.push(path);
            }
        }
    }
    Ok(linked)
}

fn write_archive(
    project: &ProjectDirectory,
    paths: &[String],
    to: impl Write,
) -> Result<(), Error> {
    let mut archive = Builder::new(to);
    for path in paths {
        append(project, path, &mut archive).map_err(|error| Error::io(path, error))?;
    }
    for path in linked_dependencies(project, paths)? {
        let target = format!("/mnt/{MOUNT}/{}/{path}", project.name);
        append_link(&path, &target, &mut archive).map_err(|error| Error::io(&path, error))?;
    }
    let finished = archive.into_inner().and_then(|mut it| it.flush());
    finished.map_err(|error| Error::io(".", error))
}

fn append(project: &ProjectDirectory, path: &str, to: &mut Builder<impl Write>) -> io::Result<()> {
    // A file that was deleted since the walk is simply not part of the copy.
    let Some(stat) = project.stat(path)? else {
        return Ok(());
    };
    if FileType::from_raw_mode(stat.st_mode) == FileType::Symlink {
        let (parent, name) = project.parent(path)?;
        let target = rustix::fs::readlinkat(parent, name, Vec::new())?;
        return append_link(path, target.to_str().map_err(io::Error::other)?, to);
    }
    let file = project.open_file(path)?;
    let metadata = file.metadata()?;
    let mut header = Header::new_gnu();
    header.set_size(metadata.len());
    header.set_mode(metadata.mode() & 0o777);
    header.set_mtime(metadata.mtime().try_into().unwrap_or_default());
    let mut contents = file.take(metadata.len());
    to.append_data(&mut header, path, &mut contents)?;
    match contents.limit() {
        0 => Ok(()),
        _ => Err(io::Error::other("it changed while it was being copied")),
    }
}

fn append_link(path: &str, target: &str, to: &mut Builder<impl Write>) -> io::Result<()> {
    let mut header = Header::new_gnu();
    header.set_entry_type(EntryType::Symlink);
    header.set_size(0);
    to.append_link(&mut header, path, target)
}

/// Passes what a blocking thread writes to a stream.
struct ChannelWriter(mpsc::Sender<io::Result<Bytes>>);

impl Write for ChannelWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
        sent.map(|()| bytes.len())
            .map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Projects {
    /// Copies a project into the workspace of a session, in one commit.
    pub(crate) async fn copy_into(
        &self,
        caller: &Caller,
        project: &str,
        session: &str,
    ) -> Result<(), Error> {
        let (project, bytes_max) = (self.open(project).await?, self.bytes_max);
        let list = move || tracked_paths(&project, bytes_max).map(|paths| (project, paths));
        let (project, paths) = blocking(list).await?;
        let (sender, chunks) = mpsc::channel(2);
        let archive = blocking(move || {
            let writer = BufWriter::with_capacity(CHUNK_BYTES, ChannelWriter(sender.clone()));
            match write_archive(&project, &paths, writer) {
                // The upload has failed, and reports why.
                Err(_) if sender.is_closed() => Ok(()),
                Err(error) => {
                    let _ = sender.blocking_send(Err(io::Error::other("the copy is incomplete")));
                    Err(error)
                }
                Ok(()) => Ok(()),
            }
        });
        let target = FileTarget {
            session,
            path: FilePath::workspace(),
            conditions: Conditions::default(),
            key: None,
        };
        let upload = Upload {
            form: UploadFormat::Archive,
            length: None,
            is_gzip_encoded: false,
            body: ReceiverStream::new(chunks).boxed(),
        };
        let upload = Box::pin(self.files.write(caller, target, upload));
        let (archived, uploaded) = tokio::join!(archive, upload);
        archived?;
        uploaded?;
        Ok(())
    }
}
