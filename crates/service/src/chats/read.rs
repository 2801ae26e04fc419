//! Reads a chat's file as text or as an image.

use agents::code_tool::TEXT_BYTES_MAX;
use base::erased::{boxed, spawn_blocking};
use bytes::Bytes;
use common::util::file_text::{self, FileText};
use common::util::media_type;
use common::util::shorten::head_and_tail;
use futures::TryStreamExt as _;
use runs::workspace::FilePath;

use super::{Chat, Error};

/// Maximum size of a file that is read into memory.
pub(super) const FILE_BYTES_MAX: u64 = 16 << 20;
/// Maximum size of an image for a model. In base64 it is under 5 MB, which is the limit of Anthropic's API.
const MODEL_IMAGE_BYTES_MAX: u64 = 3_750_000;
/// The formats that model APIs accept.
const IMAGE_TYPES: [&str; 4] = ["image/png", "image/jpeg", "image/gif", "image/webp"];

/// The contents of a file.
pub enum Contents {
    /// Text.
    Text {
        /// The requested lines.
        text: String,
        /// The number of lines in the whole file.
        lines_total: usize,
        /// Names an encoding that was guessed, and invalid bytes.
        note: Option<String>,
    },
    /// An image.
    Image {
        /// Its media type, according to the file's name.
        media_type: &'static str,
        /// The whole file.
        bytes: Bytes,
    },
}

/// An inclusive range of lines, counted from 1.
#[derive(Clone, Copy, Debug)]
pub struct LineRange {
    first: usize,
    last: usize,
}

impl LineRange {
    /// A missing bound is the start or the end of the file.
    ///
    /// # Errors
    /// The first line is 0, or comes after the last.
    pub fn new(first: Option<usize>, last: Option<usize>) -> Result<Self, Error> {
        let first = first.unwrap_or(1);
        let last = last.unwrap_or(usize::MAX);
        if (1..=last).contains(&first) {
            Ok(Self { first, last })
        } else {
            Err(Error::Lines)
        }
    }

    fn select(self, file: &FileText<'_>) -> Contents {
        // Excel on a Mac can end every line with a lone carriage return.
        let ending = if file.text.contains('\n') { '\n' } else { '\r' };
        let lines = file.text.split_inclusive(ending);
        Contents::Text {
            lines_total: lines.clone().count(),
            text: lines.take(self.last).skip(self.first - 1).collect(),
            note: file.note(),
        }
    }
}

impl Chat {
    /// Reads a file for the pane's editor, which saves what it has read. The text is therefore never truncated, and
    /// a file with invalid bytes is refused.
    ///
    /// # Errors
    /// The path is not a file, the file is too large, or it is neither text nor an image.
    #[boxed]
    pub async fn read(&self, path: &FilePath, lines: LineRange) -> Result<Contents, Error> {
        match image_type(path) {
            Some(media_type) => self.read_image(path, media_type, FILE_BYTES_MAX).await,
            None => self.read_text(path, lines, |file| !file.is_lossy).await,
        }
    }

    /// Like [`Self::read`], within what a model accepts. A long text loses its middle, and says so.
    ///
    /// # Errors
    /// As for [`Self::read`].
    #[boxed]
    pub async fn read_for_model(
        &self,
        path: &FilePath,
        lines: LineRange,
    ) -> Result<Contents, Error> {
        let sends_images = self.services.config.open_webui.sends_images();
        let mut contents = match image_type(path).filter(|_| sends_images) {
            Some(media_type) => {
                self.read_image(path, media_type, MODEL_IMAGE_BYTES_MAX)
                    .await?
            }
            None => self.read_text(path, lines, |_| true).await?,
        };
        if let Contents::Text { text, .. } = &mut contents {
            let remedy = || "pass start_line and end_line, or use code".to_owned();
            *text = head_and_tail(text, TEXT_BYTES_MAX, remedy).into_owned();
        }
        Ok(contents)
    }

    async fn read_image(
        &self,
        path: &FilePath,
        media_type: &'static str,
        bytes_max: u64,
    ) -> Result<Contents, Error> {
        let bytes = self.read_whole(path, bytes_max).await?.into();
        Ok(Contents::Image { media_type, bytes })
    }

    async fn read_text(
        &self,
        path: &FilePath,
        lines: LineRange,
        accepts: fn(&FileText<'_>) -> bool,
    ) -> Result<Contents, Error> {
        let bytes = self.read_whole(path, FILE_BYTES_MAX).await?;
        let selected = spawn_blocking(move || {
            let file = file_text::decode(&bytes).filter(accepts)?;
            Some(lines.select(&file))
        })
        .await;
        let text = selected.expect("selecting lines does not panic");
        text.ok_or_else(|| Error::NotText { path: path.clone() })
    }

    pub(super) async fn read_whole(
        &self,
        path: &FilePath,
        bytes_max: u64,
    ) -> Result<Vec<u8>, Error> {
        let file = self.file(path).await?;
        let bytes = file.bytes;
        if bytes > bytes_max {
            return Err(Error::TooLarge {
                path: path.clone(),
                bytes,
                bytes_max,
            });
        }
        let download = self.services.files.read(file, 0..bytes).await?;
        let chunks: Vec<Bytes> = download.try_collect().await?;
        Ok(chunks.concat())
    }
}

fn image_type(path: &FilePath) -> Option<&'static str> {
    Some(media_type::of_name(path.as_str())).filter(|name| IMAGE_TYPES.contains(name))
}
