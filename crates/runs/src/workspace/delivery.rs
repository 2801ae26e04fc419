//! Collects the files and the image that a finished run returns to its caller.

use std::sync::Arc;

use common::error_code::{CallerError as _, ErrorCode};
use common::hint::Hint;
use common::warnings::Warnings;
use futures::{StreamExt as _, TryStreamExt as _};
use serde::Deserialize;
use worker_protocol::{Done, PICTURES_MAX, ResultFile, picture_type};

use super::{
    Base64, Entry, EntryKind, Failure, FileLabel, FileLookup, FilePath, Picture, Refusal,
    RunAttachments, Workspace, WrittenFiles,
};

/// Maximum number of oversized, of discarded and of written files that a reply names.
const NAMED_FILES_MAX: usize = 20;
/// Enough for that many paths, even if every character is escaped.
const WRITTEN_JSON_BYTES_MAX: usize = 512 << 10;

#[derive(Deserialize)]
struct ChangeResult {
    created: bool,
}

/// Why a requested file is not in the reply.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UndeliveredFile {
    #[error("{0}")]
    Refused(Refusal),
    #[error(
        "{path:?} is {bytes} bytes, which exceeds what is left of `result_bytes` ({bytes_max})"
    )]
    TooLarge {
        path: String,
        bytes: u64,
        bytes_max: u64,
    },
    #[error("the {bytes} bytes of the File {name:?} exceed `result_bytes` ({bytes_max})")]
    ResultTooLarge {
        name: String,
        bytes: u64,
        bytes_max: u64,
    },
    #[error("{path:?} is hidden by the result, a different File of that name")]
    Hidden { path: String },
    #[error("{path:?} cannot be read: {failure}")]
    Unreadable { path: String, failure: Failure },
}

impl UndeliveredFile {
    /// The error code and the remedy.
    pub(crate) fn code_and_hint(&self) -> (ErrorCode, Hint) {
        match self {
            Self::Refused(refusal) => (
                refusal.code(),
                "check that the code writes each path in `return_files`; to return whatever it writes, name a directory".into(),
            ),
            Self::TooLarge { .. } | Self::ResultTooLarge { .. } => (
                ErrorCode::ResultTooLarge,
                Hint::raise("result_bytes").then(", or write the file in a session and download it from there"),
            ),
            Self::Hidden { .. } => (ErrorCode::FileConflict, "rename one of them".into()),
            Self::Unreadable { .. } => (
                ErrorCode::Unavailable,
                "if the run has a session, download the file from there".into(),
            ),
        }
    }
}

/// What a finished run returns.
#[derive(Default)]
pub struct Delivery {
    /// The files and images, if there are any.
    pub attachments: Option<Arc<RunAttachments>>,
    pub(crate) undelivered: Vec<UndeliveredFile>,
}

impl Workspace {
    /// Collects the image and files that a finished run returns, with at most `bytes_max` of files in total.
    ///
    /// # Errors
    /// Fails if the worker rejected the request's files. The run must then not be committed.
    pub async fn deliver(
        self: &Arc<Self>,
        done: &Done,
        bytes_max: u64,
        is_in_session: bool,
        warnings: &Warnings,
    ) -> Result<Delivery, Refusal> {
        let mut delivered = RunAttachments::default();
        let mut undelivered = Vec::new();
        self.warn_of_mounts(warnings);
        let json = done.result_json.as_deref().unwrap_or_default();
        let embedded = super::embedded_images::find(&self.owner, json).await;
        warnings.extend(add_pictures(&mut delivered, done, &embedded, bytes_max));
        if let Some(handed) = &done.handed {
            if let Some(file) = &handed.file {
                undelivered.extend(add_result_file(&mut delivered, file, bytes_max).err());
            }
            add_discarded_files(&mut delivered, handed);
            delivered.figures = figures(handed, bytes_max).unwrap_or_default();
            delivered.written = written_files(handed).unwrap_or_default();
        }
        let request = self.file_request.as_deref();
        if request.is_some_and(|it| it.has_changes()) {
            let json = done.handed.as_ref().and_then(|it| it.changed.as_deref());
            let unanswered = if request.is_some_and(|request| request.moves()) {
                Refusal::NoMoves
            } else {
                Refusal::NoFiles
            };
            let changed: Result<ChangeResult, Refusal> =
                serde_json::from_str(json.unwrap_or_default()).map_err(|_| unanswered)?;
            delivered.created = changed?.created;
        }
        if done.paused.is_none() && request.is_some_and(|it| !it.returned.is_empty()) {
            undelivered.extend(Box::pin(self.collect_files(done, bytes_max, &mut delivered)).await);
        }
        if is_in_session && request.is_some_and(|request| request.accepts_links) {
            undelivered.retain(|file| {
                !matches!(file, UndeliveredFile::TooLarge { path, .. } if delivered.oversized.contains_key(path))
            });
        }
        Ok(Delivery {
            attachments: (delivered != RunAttachments::default()).then(|| Arc::new(delivered)),
            undelivered,
        })
    }

    async fn has_contents(self: &Arc<Self>, file: Entry, contents: &[u8]) -> bool {
        let bytes = file.bytes;
        if bytes != contents.len() as u64 {
            return false;
        }
        let parts = file.read(0..bytes, |id| self.pack(id)).boxed();
        let parts = parts.try_collect::<Vec<_>>().await;
        parts.is_ok_and(|parts| parts.concat() == contents)
    }

    /// Adds the files that `return_files` selects to `delivered`, and returns those that it cannot add.
    async fn collect_files(
        self: &Arc<Self>,
        done: &Done,
        bytes_max: u64,
        delivered: &mut RunAttachments,
    ) -> Vec<UndeliveredFile> {
        let (mut entries, mut missing) = (Vec::new(), Vec::new());
        for found in FileLookup::parse_all(done).unwrap_or_else(|refusal| vec![Err(refusal)]) {
            match found {
                Ok(FileLookup { itself, below }) => {
                    let Ok(top) = FilePath::try_from(itself.name.clone()) else {
                        continue;
                    };
                    let separator = if top.as_str().is_empty() { "" } else { "/" };
                    let path = |name| format!("{top}{separator}{name}");
                    entries.extend(below.into_iter().map(|it| (path(it.name.clone()), it)));
                    entries.push((top.to_string(), itself));
                }
                Err(refusal) => missing.push(UndeliveredFile::Refused(refusal)),
            }
        }
        entries.retain(|(_, entry)| entry.kind == EntryKind::File);
        let used_bytes: usize = delivered.files.values().map(|it| it.as_bytes().len()).sum();
        let mut bytes_left = bytes_max.saturating_sub(used_bytes as u64);
        for (path, entry) in entries {
            // A path may be requested twice, and a returned `File` takes precedence over a file of the same name.
            if let Some(returned) = delivered.files.get(&path) {
                let result_file = delivered.result_file.as_ref();
                if result_file.is_some_and(|file| file.name == path)
                    && !self.has_contents(entry, returned.as_bytes()).await
                {
                    missing.push(UndeliveredFile::Hidden { path });
                }
                continue;
            }
            let bytes = entry.bytes;
            let Some(left) = bytes_left.checked_sub(bytes.saturating_add(path.len() as u64)) else {
                missing.push(UndeliveredFile::TooLarge {
                    path: path.clone(),
                    bytes,
                    bytes_max,
                });
                if delivered.oversized.len() < NAMED_FILES_MAX && is_path(&path) {
                    delivered.oversized.insert(path, bytes);
                }
                continue;
            };
            bytes_left = left;
            let parts = entry.read(0..bytes, |id| self.pack(id)).boxed();
            match parts.try_collect::<Vec<_>>().await {
                Ok(parts) => drop(delivered.files.insert(path, parts.concat().into())),
                Err(failure) => missing.push(UndeliveredFile::Unreadable { path, failure }),
            }
        }
        missing
    }
}

/// Adds the result's images, and returns a warning if some do not fit. The worker is not trusted to respect any limit.
fn add_pictures(
    delivered: &mut RunAttachments,
    done: &Done,
    embedded: &[Vec<u8>],
    bytes_max: u64,
) -> Option<String> {
    let handed = done.handed.as_deref();
    let whole = handed.and_then(|handed| handed.picture.as_ref());
    let nested = handed
        .into_iter()
        .flat_map(|handed| &handed.nested_pictures);
    let inner = nested
        .chain(embedded)
        .filter(|bytes| super::embedded_images::is_complete(bytes));
    let mut omitted = handed.map_or(0, |handed| u64::from(handed.omitted_pictures));
    let mut bytes_left = bytes_max;
    let mut pictures: Vec<Picture> = Vec::new();
    for bytes in whole.into_iter().chain(inner) {
        // Tools often put one image in both `content` and `structuredContent`.
        let is_new = pictures.iter().all(|picture| picture.base64.0 != *bytes);
        let Some(media_type) = picture_type(bytes).filter(|_| is_new) else {
            continue;
        };
        let is_renderable = pictures.is_empty() || media_type != Picture::SVG;
        if !is_renderable || pictures.len() == PICTURES_MAX || bytes.len() as u64 > bytes_left {
            omitted += 1;
            continue;
        }
        bytes_left -= bytes.len() as u64;
        pictures.push(Picture {
            media_type: media_type.to_owned(),
            base64: Base64(bytes.clone().into()),
        });
    }
    let mut pictures = pictures.into_iter();
    delivered.picture = pictures.next();
    delivered.more_pictures = pictures.collect();
    (omitted > 0).then(|| {
        format!(
            "{omitted} of the result's images cannot be shown: a run shows at most {PICTURES_MAX}, within `result_bytes` \
             ({bytes_max}) in total, and only the first can be SVG"
        )
    })
}

/// Returns `None` if the worker has broken a limit, in which case the combined picture stands for the figures.
fn figures(handed: &worker_protocol::RunAttachments, bytes_max: u64) -> Option<Vec<Picture>> {
    let bytes: usize = handed.figures.iter().map(Vec::len).sum();
    if handed.figures.len() > PICTURES_MAX || bytes as u64 > bytes_max {
        return None;
    }
    let picture = |bytes: &Vec<u8>| {
        let media_type = picture_type(bytes).filter(|media_type| *media_type != Picture::SVG)?;
        Some(Picture {
            media_type: media_type.to_owned(),
            base64: Base64(bytes.clone().into()),
        })
    };
    handed.figures.iter().map(picture).collect()
}

fn written_files(handed: &worker_protocol::RunAttachments) -> Option<WrittenFiles> {
    let json = handed
        .written
        .as_ref()
        .filter(|json| json.len() <= WRITTEN_JSON_BYTES_MAX)?;
    let mut written: WrittenFiles = serde_json::from_str(json).ok()?;
    written.sizes.retain(|path, _| is_path(path));
    (written.sizes.len() <= NAMED_FILES_MAX).then_some(written)
}

/// Adds the names of discarded files.
fn add_discarded_files(delivered: &mut RunAttachments, handed: &worker_protocol::RunAttachments) {
    // Code often writes a file and then returns its contents, in which case nothing is lost.
    let is_returned = |path: &str| {
        let name = path.rsplit('/').next().unwrap_or(path);
        let is_image = common::util::media_type::of_name(name).starts_with("image/");
        let has_name = |other: &&String| other.rsplit('/').next() == Some(name);
        let is_only_one = handed.discarded.iter().filter(has_name).count() == 1;
        (is_only_one && delivered.files.contains_key(name))
            || (is_image && delivered.picture.is_some())
    };
    let discarded = handed.discarded.iter().take(NAMED_FILES_MAX);
    let discarded = discarded.filter(|path| is_path(path) && !is_returned(path));
    delivered.discarded = discarded.cloned().collect();
}

/// Adds a returned `File`, unless it is too large.
fn add_result_file(
    delivered: &mut RunAttachments,
    file: &ResultFile,
    bytes_max: u64,
) -> Result<(), UndeliveredFile> {
    let label = FileLabel::from(file);
    let contents = file.contents.as_ref();
    let Some(contents) = contents.filter(|it| it.len() as u64 <= bytes_max) else {
        return Err(UndeliveredFile::ResultTooLarge {
            name: label.name,
            bytes: file.size_bytes,
            bytes_max,
        });
    };
    delivered
        .files
        .insert(label.name.clone(), contents.clone().into());
    delivered.result_file = Some(label);
    Ok(())
}

fn is_path(text: &str) -> bool {
    FilePath::of_request(text).is_ok()
}
