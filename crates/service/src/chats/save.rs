//! Saves the text of the pane's editor in the encoding that its file had.

use base::erased::{boxed, spawn_blocking};
use bytes::Bytes;
use common::error_code::CallerError as _;
use common::util::file_text::FileEncoding;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use runs::workspace::FilePath;

use super::read::FILE_BYTES_MAX;
use super::{Chat, Error};

/// In UTF-8, a file that the editor can open has at most three times as many bytes.
const TEXT_BYTES_MAX: usize = 3 * FILE_BYTES_MAX as usize;

impl Chat {
    /// Like [`Self::write`], for UTF-8 text that replaces a file. The file keeps its encoding and its byte order mark,
    /// so the programs that read it still can, and unedited text keeps its bytes even if the guess was wrong.
    ///
    /// # Errors
    /// As for [`Self::write`].
    #[boxed]
    pub async fn save_text(
        &self,
        path: FilePath,
        mut contents: BoxStream<'static, std::io::Result<Bytes>>,
    ) -> Result<u64, Error> {
        let old = match self.read_whole(&path, FILE_BYTES_MAX).await {
            Ok(old) => old,
            // The editor has not read such a file.
            Err(error) if matches!(error, Error::TooLarge { .. }) || error.errno().is_some() => {
                return self.write(path, contents).await;
            }
            Err(error) => return Err(error),
        };
        let mut text = Vec::new();
        let received = loop {
            match contents.try_next().await {
                Ok(Some(chunk)) if text.len() + chunk.len() <= TEXT_BYTES_MAX => {
                    text.extend_from_slice(&chunk);
                }
                Ok(Some(chunk)) => break vec![Ok(Bytes::from(text)), Ok(chunk)],
                Err(error) => break vec![Err(error)],
                Ok(None) => {
                    let encoded = spawn_blocking(move || encode_like(&old, text)).await;
                    let bytes = Bytes::from(encoded.expect("encoding does not panic"));
                    return self.write(path, stream::iter([Ok(bytes)]).boxed()).await;
                }
            }
        };
        let unchanged = stream::iter(received).chain(contents);
        self.write(path, unchanged.boxed()).await
    }
}

fn encode_like(old: &[u8], new: Vec<u8>) -> Vec<u8> {
    let (Some(encoding), Ok(text)) = (FileEncoding::of(old, true), str::from_utf8(&new)) else {
        return new;
    };
    // If the encoding lacks a character, the mark tells a spreadsheet that the file is now UTF-8.
    let marked = || format!("\u{FEFF}{}", text.trim_start_matches('\u{FEFF}')).into_bytes();
    encoding.encode(text).unwrap_or_else(marked)
}
