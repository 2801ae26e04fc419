//! Copies what git would track of a project into a workspace.

use std::io::{self, BufWriter, Read as _, Write};
use std::os::unix::fs::MetadataExt as _;

use bytes::Bytes;
use common::caller::Caller;
use futures::StreamExt as _;
use ignore::WalkBuilder;
use rustix::fs::FileType;
use tar::{Builder, EntryType, Header};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::directory::{ProjectDirectory, is_git_path};
use super::{Error, MOUNT, Projects, blocking};
use crate::files::{FileTarget, Upload, UploadFormat};
use crate::workspace::{Conditions, FilePath};

/// Directories of installed dependencies. If the project ignores one, the workspace gets a read-only link to it.
pub(super) const DEPENDENCIES: [&str; 2] = ["node_modules", ".venv"];
const CHUNK_BYTES: usize = 256 << 10;

/// Lists the paths of the files and links that the project's ignore files leave, in order.
pub(super) fn tracked_paths(
    project: &ProjectDirectory,
    bytes_max: u64,
) -> Result<Vec<String>, Error> {
    let walk = WalkBuilder::new(&project.path)
        .standard_filters(false)
        .git_ignore(true)
        .git_exclude(true)
        .require_git(false)
        .filter_entry(|entry| !is_git_path(&entry.file_name().to_string_lossy()))
        .build();
    let (mut paths, mut bytes) = (Vec::new(), 0_u64);
    for entry in walk {
        let entry = entry.map_err(|error| Error::io(".", io::Error::other(error)))?;
        if !(entry.file_type()).is_some_and(|it| it.is_file() || it.is_symlink()) {
            continue;
        }
        let path = entry.path().strip_prefix(&project.path);
        let path = path.expect("the walk starts at the project");
        let fails = |why: io::Error| Error::io(&path.to_string_lossy(), why);
        let metadata = entry.metadata().map_err(|it| fails(io::Error::other(it)))?;
        bytes = bytes.saturating_add(metadata.len());
        if bytes > bytes_max {
            let what = "the project's files";
            return Err(Error::TooLarge { what, bytes_max });
        }
        let text = path.to_str();
        let text = text.ok_or_else(|| fails(io::Error::other("the name is not UTF-8")))?;
        paths.push(text.to_owned());
    }
    paths.sort();
    Ok(paths)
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
    for name in DEPENDENCIES {
        let is_copied = paths.iter().any(|it| it.split('/').next() == Some(name));
        let stat = project.stat(name).map_err(|errno| Error::io(name, errno))?;
        if !is_copied && stat.is_some_and(|it| FileType::from_raw_mode(it.st_mode).is_dir()) {
            let target = format!("/mnt/{MOUNT}/{}/{name}", project.name);
            append_link(name, &target, &mut archive).map_err(|error| Error::io(name, error))?;
        }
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
