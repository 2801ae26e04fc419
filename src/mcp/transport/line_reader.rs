//! Reads newline-delimited messages, for the relay and for the node behind it.

use std::{io, mem};

use bytes::Bytes;
use memchr::memchr;
use rmcp::model::ErrorData;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};

use super::intake::{Refusal, too_large};
use super::outline::{OutlineScanner, Outlines};

const BUFFER_BYTES: usize = 32 << 10;

/// One line of a stream.
#[derive(Debug)]
pub(in crate::mcp) struct Line {
    /// The text with its newline, or the error for a line that is too long.
    pub text: Result<Bytes, ErrorData>,
    /// The messages in the line, whatever its length.
    pub outlines: Outlines,
}

impl Line {
    /// Returns the text, or the refusal of a line that is too long.
    pub fn into_text(self) -> Result<Bytes, Refusal> {
        let outlines = self.outlines;
        self.text.map_err(|error| Refusal::of(outlines, error))
    }
}

/// Reads one message per line from a stream that may end in the middle of a line.
pub(in crate::mcp) struct LineReader<R> {
    read: BufReader<R>,
    bytes_max: usize,
    /// The part of the next line received so far, unless it is too long.
    line: Vec<u8>,
    line_bytes: usize,
    scanner: OutlineScanner,
}

impl<R: AsyncRead + Unpin> LineReader<R> {
    /// `bytes_max` does not count the newline.
    pub fn new(read: R, bytes_max: usize) -> Self {
        Self {
            read: BufReader::with_capacity(BUFFER_BYTES, read),
            bytes_max,
            line: Vec::new(),
            line_bytes: 0,
            scanner: OutlineScanner::default(),
        }
    }

    /// Returns the next line, or `None` at the end of the stream. Cancel safe.
    pub async fn next(&mut self) -> io::Result<Option<Line>> {
        loop {
            let available = self.read.fill_buf().await?;
            if available.is_empty() {
                return Ok(None);
            }
            let end = memchr(b'\n', available);
            let piece = &available[..end.map_or(available.len(), |end| end + 1)];
            self.scanner.feed(piece);
            self.line_bytes += end.unwrap_or(piece.len());
            let fits = self.line_bytes <= self.bytes_max;
            if fits {
                self.line.extend_from_slice(piece);
            } else {
                self.line = Vec::new();
            }
            let piece_bytes = piece.len();
            self.read.consume(piece_bytes);
            if end.is_some() {
                self.line_bytes = 0;
                let text = fits.then(|| mem::take(&mut self.line).into());
                return Ok(Some(Line {
                    text: text.ok_or_else(|| too_large("line", self.bytes_max)),
                    outlines: mem::take(&mut self.scanner).finish(),
                }));
            }
            // A fast sender could otherwise keep this thread for as long as its line lasts.
            tokio::task::yield_now().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use rmcp::model::RequestId;
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test]
    async fn reassembles_lines_and_refuses_long_ones() {
        let (mut write, read) = tokio::io::duplex(1 << 10);
        let mut lines = LineReader::new(read, 7);
        write.write_all(b"{\"a").await.unwrap();
        assert!(lines.next().now_or_never().is_none());
        let rest = b"\":1}\n{\"method\":\"long\",\"id\":5}\n{}\n{";
        write.write_all(rest).await.unwrap();
        drop(write);
        let mut next = async || lines.next().await.unwrap().map(Line::into_text);
        assert_eq!(next().await.unwrap().unwrap(), "{\"a\":1}\n");
        let refusal = next().await.unwrap().unwrap_err();
        assert_eq!(refusal.ids, [RequestId::Number(5)]);
        assert_eq!(next().await.unwrap().unwrap(), "{}\n");
        assert!(next().await.is_none(), "the last line is incomplete");
    }
}
