//! `mcp-v8 task log --follow`: prints a task's output until the task finishes.

use std::io::{self, Write as _};

use anyhow::ensure;
use tasks::TaskStatus;
use wire::{OutputBody, TaskBody};

use super::event_stream::EventStream;
use super::server::Server;
use super::{Exit, terminal};

/// How much printed output is retained for comparisons. This is the size of the largest event.
const TAIL_BYTES: usize = 256 << 10;
/// How much of the last output is searched for in an event that has no offset.
const ANCHOR_BYTES: usize = 4096;

/// Follows the event stream at `path`, and reconnects if the connection or the node is lost.
pub async fn follow(server: &Server, path: &str) -> anyhow::Result<Exit> {
    let mut events = EventStream::connect(&server.url, path).await?;
    let mut log = PrintedLog::default();
    let mut attempts = 0;
    let mut failures = 0;
    loop {
        let Some(event) = events.next_event().await? else {
            eprintln!("mcp-v8: the connection was lost; reconnecting");
            events = EventStream::reconnect(&server.url, path).await?;
            continue;
        };
        match event.name.as_str() {
            "task" => {
                let task: TaskBody = serde_json::from_str(&event.data)?;
                ensure!(
                    task.status != TaskStatus::Scheduled,
                    "this task is a cron schedule and has no output: follow one of the tasks it creates"
                );
                if task.attempts != attempts {
                    // The current attempt may already have failed too.
                    let earlier_failures = task.failures.min(task.attempts.saturating_sub(1));
                    // A retry after an error has its own output. A task that only moved continues its output.
                    if attempts > 0 && earlier_failures > failures {
                        eprintln!("mcp-v8: attempt {} has started", task.attempts);
                        log = PrintedLog::default();
                    }
                    attempts = task.attempts;
                    failures = earlier_failures;
                }
            }
            "output" => {
                let page: OutputBody = serde_json::from_str(&event.data)?;
                let start = usize::try_from(page.start_byte)?;
                if start > log.end() {
                    eprintln!("mcp-v8: {} bytes of output were dropped", start - log.end());
                }
                let text = match page.provisional_bytes {
                    Some(_) => log.add_page(start, &page.data),
                    None => log.add_window(&page.data),
                };
                print(server, text)?;
            }
            "end" => {
                let task: TaskBody = serde_json::from_str(&event.data)?;
                // The log may have been unavailable. The offsets of a truncated report do not match the log's.
                if let Some(report) = &task.report
                    && (log.end() == 0 || report.output.len() as u64 == report.output_bytes)
                    && !log.is_cut
                {
                    print(server, log.add_page(0, &report.output))?;
                }
                if task.status != TaskStatus::Succeeded {
                    let status = task.status.as_str();
                    eprintln!(
                        "mcp-v8: the task's status is {status}: see `mcp-v8 task show {}`",
                        task.task_id
                    );
                }
                return Ok(Exit::Completed);
            }
            // The stream closes after an `error` event, and reconnecting reports an error that persists.
            _ => {}
        }
    }
}

fn print(server: &Server, text: &str) -> io::Result<()> {
    let mut out = terminal::stdout();
    if server.json && !text.is_empty() {
        writeln!(out, "{}", serde_json::json!({ "output": text }))?;
    } else {
        out.write_progress(text)?;
    }
    out.flush()
}

/// The end of the printed output. The server sends output again after a failover, and it must not be printed twice.
#[derive(Default)]
struct PrintedLog {
    /// The offset of `tail` in the log.
    tail_start: usize,
    tail: Vec<u8>,
    /// The log has lost its beginning, so offsets no longer apply.
    is_cut: bool,
}

impl PrintedLog {
    fn end(&self) -> usize {
        self.tail_start + self.tail.len()
    }

    /// Records the output at offset `start`, and returns the part that has not been printed.
    fn add_page<'a>(&mut self, start: usize, text: &'a str) -> &'a str {
        let older = self.tail_start.saturating_sub(start);
        let printed = self.tail.iter().skip(start.saturating_sub(self.tail_start));
        let equal = printed
            .zip(text.bytes().skip(older))
            .take_while(|(old, new)| **old == *new);
        let mut known = text.floor_char_boundary(older + equal.count());
        if known == text.len() {
            return "";
        }
        if start + known < self.end() {
            // The code ran again from its last step and printed something else. Print the whole line that differs.
            known = text[..known].rfind('\n').map_or(0, |newline| newline + 1);
        }
        if (self.tail_start..=self.end()).contains(&start) {
            self.tail.truncate(start - self.tail_start);
        } else {
            self.tail.clear();
            self.tail_start = start;
        }
        self.tail.extend_from_slice(text.as_bytes());
        let excess = self.tail.len().saturating_sub(TAIL_BYTES);
        self.tail.drain(..excess);
        self.tail_start += excess;
        &text[known..]
    }

    /// Like [`Self::add_page`], for the end of a log whose beginning was cut.
    fn add_window<'a>(&mut self, text: &'a str) -> &'a str {
        let anchor_bytes = ANCHOR_BYTES.min(text.len() / 2);
        let anchor = &self.tail[self.tail.len().saturating_sub(anchor_bytes)..];
        let found = memchr::memmem::rfind(text.as_bytes(), anchor).filter(|_| !anchor.is_empty());
        let known = found.map_or(0, |offset| offset + anchor.len());
        self.tail = text.as_bytes().to_vec();
        self.is_cut = true;
        text.get(known..).unwrap_or(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_output_is_printed_once() {
        let mut log = PrintedLog::default();
        assert_eq!(log.add_page(0, "a\nbé\n"), "a\nbé\n");
        assert_eq!(log.add_page(0, "a\n"), "");
        assert_eq!(log.add_page(2, "bé\nc\n"), "c\n");
        assert_eq!(log.add_page(0, "a\nbè\n"), "bè\n");
        assert_eq!(log.add_page(100, "d\ne\nf\n"), "d\ne\nf\n");
        assert_eq!(log.add_window("e\nf\ng\n"), "g\n");
    }

    #[test]
    fn output_before_the_retained_tail_counts_as_printed() {
        let long = "line\n".repeat(TAIL_BYTES / 4);
        let mut log = PrintedLog::default();
        assert_eq!(log.add_page(0, &long).len(), long.len());
        assert_eq!(log.add_page(0, "line\n"), "");
        assert_eq!(log.add_page(0, &format!("{long}new\n")), "new\n");
    }
}
