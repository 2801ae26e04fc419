//! Shows the download or build that a Python run waits for on standard error, if that is a terminal.

use std::io::{self, Write as _};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::progress::CLEAR_LINE;
use super::table::{single_line, terminal_width, truncate};

/// A run that ends sooner shows nothing.
const POLL_PERIOD: Duration = Duration::from_millis(500);

static IS_VISIBLE: AtomicBool = AtomicBool::new(false);

/// Erases the line when the work ends or is dropped.
struct Eraser;

impl Drop for Eraser {
    fn drop(&mut self) {
        erase();
    }
}

/// Erases the status line, so that other output can take its place.
pub fn erase() {
    if IS_VISIBLE.swap(false, Ordering::Relaxed) {
        let _ = io::stderr().write_all(CLEAR_LINE.as_bytes());
    }
}

/// Awaits `work`. If it `is_python`, the steps that `current_step` returns are shown meanwhile.
pub async fn showing<T, Step: Future<Output = Option<String>>>(
    is_python: bool,
    current_step: impl Fn() -> Step,
    work: impl Future<Output = T>,
) -> T {
    let Some(width) = terminal_width(io::stderr()).filter(|_| is_python) else {
        return work.await;
    };
    let _eraser = Eraser;
    let started = Instant::now();
    let show = async {
        loop {
            tokio::time::sleep(POLL_PERIOD).await;
            let Some(step) = current_step().await else {
                erase();
                continue;
            };
            let line = format!("{} ({} s)", single_line(&step), started.elapsed().as_secs());
            // A closed terminal must not fail the run.
            let drawn = write!(io::stderr(), "{CLEAR_LINE}{}", truncate(&line, width - 1));
            IS_VISIBLE.store(drawn.is_ok(), Ordering::Relaxed);
        }
    };
    tokio::select! {
        outcome = work => outcome,
        never = show => never,
    }
}

/// Returns the step in a response of `/api/me`.
pub fn step_in(body: &[u8]) -> Option<String> {
    let me: serde_json::Value = serde_json::from_slice(body).ok()?;
    Some(me["python"]["progress"].as_str()?.to_owned())
}
