//! `mcp-v8 session cp`: copies files into, out of and between sessions, like `docker cp`.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Seek as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use axum::body::Body;
use axum::http::{Method, Response};
use hyper::body::Incoming;
use wire::FILE_KIND;

use super::exec::report_refusal;
use super::extract::{FileAttributes, extract};
use super::server::Server;
use super::session::{path, percent_encode};
use super::{Exit, http_client, progress};

const AS_TAR: &str = "?format=tar";

/// The source or destination of a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
enum CopyLocation {
    /// Standard input or output.
    Stream,
    /// A local path.
    Here(PathBuf),
    /// A path in a session's workspace or `/tmp`. An empty path is the workspace root.
    There { session: String, path: String },
}

impl CopyLocation {
    /// Returns the readings of an argument. The text before a colon is a session name, unless the argument starts with
    /// `/` or `.`.
    fn readings(argument: &str) -> Vec<Self> {
        if argument == "-" {
            return vec![Self::Stream];
        }
        if !argument.contains(':') || argument.starts_with(['/', '.', ':']) {
            return vec![Self::Here(argument.into())];
        }
        let split = |index: usize| {
            let path = match &argument[index + 1..] {
                "/workspace" => "",
                path => path.strip_prefix("/workspace/").unwrap_or(path),
            };
            Self::There {
                session: argument[..index].to_owned(),
                path: path.to_owned(),
            }
        };
        // An absolute path says where the name ends.
        match argument
            .find(":/workspace")
            .or_else(|| argument.find(":/tmp"))
        {
            Some(index) => vec![split(index)],
            None => argument
                .match_indices(':')
                .map(|(index, _)| split(index))
                .collect(),
        }
    }

    /// Parses an argument. Both a name and a path may contain colons, so the sessions that exist decide.
    async fn resolve(url: &str, argument: &str) -> anyhow::Result<Self> {
        let mut readings = Self::readings(argument);
        let mut existing = Vec::new();
        for (index, reading) in readings.iter().enumerate() {
            if let (Self::There { session, .. }, 2..) = (reading, readings.len()) {
                let reply = http_client::call(url, &path(session, ""), None).await?;
                existing.extend(reply.status.is_success().then_some(index));
            }
        }
        if existing.len() > 1 {
            bail!("several sessions match {argument:?}; write SESSION:/workspace/PATH");
        }
        Ok(readings.swap_remove(existing.first().copied().unwrap_or(0)))
    }
}

/// Why a copy was aborted.
enum CopyError {
    /// The server rejected a request. The error has already been printed.
    Refused(Exit),
    /// Any other error, which the caller must report.
    Failed(anyhow::Error),
}

impl<E: Into<anyhow::Error>> From<E> for CopyError {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

/// Copies `from` to `to`. At least one of them must be in a session.
pub async fn copy(server: &Server, from: &str, to: &str) -> anyhow::Result<Exit> {
    let url = server.url.as_str();
    let source = CopyLocation::resolve(url, from).await?;
    let done = match (source, CopyLocation::resolve(url, to).await?) {
        (
            CopyLocation::There { session, path },
            to @ (CopyLocation::Here(_) | CopyLocation::Stream),
        ) => SessionCopy { url, session }.download(&path, to).await,
        (
            from @ (CopyLocation::Here(_) | CopyLocation::Stream),
            CopyLocation::There { session, path },
        ) => SessionCopy { url, session }.upload(from, &path).await,
        (
            CopyLocation::There { session, path },
            CopyLocation::There {
                session: to_session,
                path: to_path,
            },
        ) => {
            let target = SessionCopy {
                url,
                session: to_session,
            };
            SessionCopy { url, session }
                .transfer(&path, &target, &to_path)
                .await
        }
        _ => bail!("at least one of FROM and TO must be SESSION:PATH"),
    };
    match done {
        Ok(()) if to == "-" => Ok(Exit::Completed),
        Ok(()) => server.print(
            &serde_json::json!({ "from": from, "to": to }),
            |_, _| Ok(()),
        ),
        Err(CopyError::Refused(exit)) => Ok(exit),
        Err(CopyError::Failed(error)) => Err(error),
    }
}

/// The download of a session's file or directory.
struct Source<'a> {
    /// Empty if only the contents of a directory are copied.
    name: &'a str,
    is_directory: bool,
    attributes: FileAttributes,
    body: Incoming,
}

/// A copy into or out of one session.
struct SessionCopy<'a> {
    url: &'a str,
    session: String,
}

impl SessionCopy<'_> {
    async fn request(
        &self,
        method: Method,
        file: &str,
        query: &str,
        body: Option<Body>,
    ) -> Result<Response<Incoming>, CopyError> {
        // A proxy may merge two slashes, which would turn an absolute path into a relative one.
        let (slash, file) = match file.strip_prefix('/') {
            Some(below_root) => ("/%2F", below_root),
            None if file.is_empty() => ("", file),
            None => ("/", file),
        };
        let names: Vec<_> = file.split('/').map(percent_encode).collect();
        let path = path(
            &self.session,
            &format!("/files{slash}{}{query}", names.join("/")),
        );
        let body = body.map(|bytes| ("application/octet-stream", bytes));
        Ok(http_client::open(self.url, method, &path, body).await?)
    }

    async fn success_body(&self, reply: Response<Incoming>) -> Result<Incoming, CopyError> {
        match reply.status().is_success() {
            true => Ok(reply.into_body()),
            false => Err(CopyError::Refused(report_refusal(
                &http_client::read_reply(self.url, reply).await?,
            )?)),
        }
    }

    async fn put(&self, file: &str, query: &str, body: Body) -> Result<(), CopyError> {
        let reply = self.request(Method::PUT, file, query, Some(body)).await?;
        for warning in reply.headers().get_all(wire::RUN_WARNING) {
            eprintln!(
                "mcp-v8: warning: {}",
                String::from_utf8_lossy(warning.as_bytes())
            );
        }
        self.success_body(reply).await.map(drop)
    }

    /// A directory always arrives as an archive, and a file if `as_archive` is set.
    async fn open<'a>(&self, file: &'a str, as_archive: bool) -> Result<Source<'a>, CopyError> {
        let (file, only_contents) = match file.strip_suffix("/.") {
            Some(directory) => (directory, true),
            None => (file.trim_end_matches('/'), file == "."),
        };
        let file = if file == "." { "" } else { file };
        let is_directory = self.is_directory(file).await?;
        let query = if is_directory || as_archive {
            AS_TAR
        } else {
            ""
        };
        let reply = self.request(Method::GET, file, query, None).await?;
        let attributes = FileAttributes::of_response(reply.headers());
        let body = self.success_body(reply).await?;
        let name = if is_directory && only_contents {
            ""
        } else {
            file.rsplit('/').next().unwrap_or_default()
        };
        Ok(Source {
            name,
            is_directory,
            attributes,
            body,
        })
    }

    /// Copies into another session. The archive is not unpacked here, so it keeps its links and modes.
    async fn transfer(&self, file: &str, target: &Self, to: &str) -> Result<(), CopyError> {
        let source = self.open(file, true).await?;
        // A download that fails must not become a shorter upload.
        let mut buffer = tempfile::tempfile()?;
        progress::download(source.body, &buffer, true).await?;
        buffer.rewind()?;
        let to = target.destination(to, source.name).await?;
        if !source.is_directory {
            let (directory, name) = to.split_at(to.rfind('/').map_or(0, |slash| slash + 1));
            let directory = directory
                .strip_suffix('/')
                .filter(|path| !path.is_empty())
                .unwrap_or(directory);
            return target
                .put_file(directory, true, rename_entry(buffer, name)?)
                .await;
        }
        target.put_file(&to, true, buffer).await
    }

    async fn download(&self, file: &str, to: CopyLocation) -> Result<(), CopyError> {
        let Source {
            name,
            is_directory,
            attributes,
            body,
        } = self.open(file, false).await?;
        match to {
            CopyLocation::Stream => {
                Ok(progress::download(body, io::stdout(), !io::stdout().is_terminal()).await?)
            }
            CopyLocation::Here(to) if is_directory => {
                let to = match to.is_dir() && !name.is_empty() {
                    true => to.join(name),
                    false => to,
                };
                make_directory(&to)?;
                let archive = tempfile::tempfile_in(&to)?;
                progress::download(body, &archive, true).await?;
                Ok(extract(archive, &to)?)
            }
            CopyLocation::Here(to) => {
                let to = destination_path(to, OsStr::new(name))?;
                let made = attributes
                    .create(&to)
                    .with_context(|| format!("can't write {}", to.display()))?;
                progress::download(body, &made, true).await?;
                attributes.apply(&made, &to);
                Ok(())
            }
            CopyLocation::There { .. } => unreachable!("the destination is local"),
        }
    }

    async fn upload(&self, from: CopyLocation, file: &str) -> Result<(), CopyError> {
        let CopyLocation::Here(from) = from else {
            return self
                .put(file, "", progress::upload(tokio::io::stdin(), None))
                .await;
        };
        let only_contents = from.as_os_str().as_encoded_bytes().ends_with(b"/.");
        let kind = fs::metadata(&from);
        let kind = kind.with_context(|| format!("can't read {}", from.display()))?;
        let name = match from.file_name() {
            Some(name) if !only_contents => utf8_name(name)?,
            _ => "",
        };
        let to = self.destination(file, name).await?;
        let bytes = if kind.is_dir() {
            pack(&from)
        } else {
            File::open(&from)
        };
        let bytes = bytes.with_context(|| format!("can't read {}", from.display()))?;
        self.put_file(&to, kind.is_dir(), bytes).await
    }

    /// The path at which a copy to `file` stores a source that is called `name`.
    async fn destination(&self, file: &str, name: &str) -> Result<String, CopyError> {
        let into_directory = matches!(file, "" | "." | "/tmp")
            || file.ends_with('/')
            || self.is_directory(file).await?;
        // The server refuses an absolute path outside the workspace and `/tmp`, so `/` must stay absolute too.
        let is_absolute = file.starts_with('/');
        let file = file.trim_end_matches('/');
        let file = if file == "." { "" } else { file };
        Ok(if !into_directory {
            file.to_owned()
        } else if is_absolute {
            format!("{file}/{name}")
        } else {
            [file, name].join("/").trim_matches('/').to_owned()
        })
    }

    async fn put_file(&self, to: &str, is_archive: bool, bytes: File) -> Result<(), CopyError> {
        let query = if is_archive { AS_TAR } else { "" };
        let size = bytes.metadata()?.len();
        let body = progress::upload(tokio::fs::File::from_std(bytes), Some(size));
        self.put(to, query, body).await
    }

    /// Whether `file` is a directory in the workspace. Returns false if the path or the session does not exist.
    async fn is_directory(&self, file: &str) -> Result<bool, CopyError> {
        let reply = self.request(Method::HEAD, file, "", None).await?;
        let kind = reply.headers().get(FILE_KIND);
        Ok(kind.is_some_and(|kind| kind == "directory"))
    }
}

/// Packs a directory's contents into a temporary tar archive, without following symbolic links.
fn pack(directory: &Path) -> io::Result<File> {
    let mut archive = tar::Builder::new(tempfile::tempfile()?);
    archive.follow_symlinks(false);
    archive.append_dir_all("", directory)?;
    let mut file = archive.into_inner()?;
    file.rewind()?;
    Ok(file)
}

/// Returns a copy of a single file's archive, in which the file is called `name`.
fn rename_entry(archive: File, name: &str) -> anyhow::Result<File> {
    let mut archive = tar::Archive::new(archive);
    let entry = archive
        .entries()?
        .next()
        .context("the server sent an empty archive")??;
    let mut renamed = tar::Builder::new(tempfile::tempfile()?);
    renamed.append_data(&mut entry.header().clone(), name, entry)?;
    let mut file = renamed.into_inner()?;
    file.rewind()?;
    Ok(file)
}

fn utf8_name(name: &OsStr) -> anyhow::Result<&str> {
    name.to_str()
        .with_context(|| format!("the file name {} is not valid UTF-8", name.display()))
}

/// The local path for a copied file: `to/name` if `to` is a directory, otherwise `to` itself.
fn destination_path(to: PathBuf, name: &OsStr) -> anyhow::Result<PathBuf> {
    if to.is_dir() {
        return Ok(to.join(name));
    }
    let is_directory = to.as_os_str().as_encoded_bytes().ends_with(b"/");
    ensure!(!is_directory, "directory {} does not exist", to.display());
    Ok(to)
}

fn make_directory(path: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(path).with_context(|| format!("can't create {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_session_and_local_paths() {
        let there = |session: &str, path: &str| CopyLocation::There {
            session: session.to_owned(),
            path: path.to_owned(),
        };
        let read = CopyLocation::readings;
        assert_eq!(read("s:a/b:c"), [there("s", "a/b:c"), there("s:a/b", "c")]);
        assert_eq!(read("s:t:/workspace/a:b"), [there("s:t", "a:b")]);
        assert_eq!(read("s:"), [there("s", "")]);
        assert_eq!(read("s:/tmp/a"), [there("s", "/tmp/a")]);
        assert_eq!(read("-"), [CopyLocation::Stream]);
        for here in ["a/b", "./s:a", "/s:a", ":a"] {
            assert_eq!(read(here), [CopyLocation::Here(here.into())], "{here}");
        }
    }

    #[test]
    fn unpack_rejects_path_traversal() {
        let all = tempfile::tempdir().expect("create a temporary directory");
        let to = all.path().join("to");
        make_directory(&to).expect("create the destination");
        let mut header = tar::Header::new_old();
        header.as_old_mut().name[..4].copy_from_slice(b"../a");
        header.set_size(0);
        header.set_cksum();
        let mut archive = tar::Builder::new(tempfile::tempfile().expect("create a temporary file"));
        archive
            .append(&header, io::empty())
            .expect("append the entry");
        assert!(extract(archive.into_inner().expect("finish the archive"), &to).is_err());
        assert!(!all.path().join("a").exists());
    }
}
