//! Shows the progress of long transfers on standard error, if that is a terminal.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use axum::body::Body;
use bytesize::ByteSize;
use futures::TryStreamExt as _;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use tokio::io::AsyncRead;
use tokio_util::io::ReaderStream;

use super::table::{terminal_width, truncate};

/// A transfer that ends sooner shows nothing.
const FIRST_DRAW_DELAY: Duration = Duration::from_millis(500);
const DRAW_INTERVAL: Duration = Duration::from_millis(100);
const CHUNK_BYTES: usize = 256 << 10;
pub(super) const CLEAR_LINE: &str = "\r\x1b[K";

/// A status line, which is erased on drop.
pub struct Progress {
    label: &'static str,
    total_bytes: Option<u64>,
    done_bytes: u64,
    started: Instant,
    next_draw: Instant,
    is_visible: bool,
}

impl Progress {
    /// Starts timing a transfer.
    pub fn start(label: &'static str, total_bytes: Option<u64>) -> Self {
        let started = Instant::now();
        Self {
            label,
            total_bytes,
            done_bytes: 0,
            started,
            next_draw: started + FIRST_DRAW_DELAY,
            is_visible: false,
        }
    }

    /// Counts transferred bytes.
    pub fn advance(&mut self, bytes: usize) {
        self.done_bytes += bytes as u64;
        if Instant::now() < self.next_draw {
            return;
        }
        self.next_draw = Instant::now() + DRAW_INTERVAL;
        let Some(width) = terminal_width(io::stderr()) else {
            return;
        };
        let mut line = format!("{} {}", self.label, ByteSize(self.done_bytes));
        if let Some(total) = self.total_bytes.filter(|total| *total > 0) {
            line += &format!(
                " of {} ({}%)",
                ByteSize(total),
                self.done_bytes * 100 / total
            );
        }
        let rate = self.done_bytes as f64 / self.started.elapsed().as_secs_f64();
        line += &format!(", {}/s", ByteSize(rate as u64));
        // A closed terminal must not fail the transfer.
        self.is_visible =
            write!(io::stderr(), "{CLEAR_LINE}{}", truncate(&line, width - 1)).is_ok();
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_visible {
            let _ = io::stderr().write_all(CLEAR_LINE.as_bytes());
        }
    }
}

/// A request body that shows its progress.
pub fn upload(source: impl AsyncRead + Send + 'static, total_bytes: Option<u64>) -> Body {
    let mut progress = Progress::start("Uploading", total_bytes);
    let chunks = ReaderStream::with_capacity(source, CHUNK_BYTES);
    Body::from_stream(chunks.inspect_ok(move |chunk| progress.advance(chunk.len())))
}

/// Writes a response body to `to`. Unset `shows_progress` if the data itself may appear on the terminal.
pub async fn download(
    mut body: Incoming,
    mut to: impl Write,
    shows_progress: bool,
) -> anyhow::Result<()> {
    let mut progress = Progress::start("Downloading", hyper::body::Body::size_hint(&body).exact());
    while let Some(frame) = body.frame().await {
        let frame = frame.context("the download from the server was interrupted")?;
        let chunk = frame.into_data().unwrap_or_default();
        to.write_all(&chunk)?;
        if shows_progress {
            progress.advance(chunk.len());
        }
    }
    Ok(to.flush()?)
}
