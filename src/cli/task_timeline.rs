//! `mcp-v8 task timeline`: prints what a task did and waited for.

use std::io;

use runs::run::program::timeline::TimelineEventKind;
use wire::{TimelineBody, TimelineEventBody};

use super::exec::report_refusal;
use super::lists::age;
use super::server::Server;
use super::session::{parse, percent_encode};
use super::table::Table;
use super::{Exit, http_client};

/// Maximum number of events requested per page.
const PAGE_EVENTS_MAX: usize = 1000;
const MORE_NOTE: &str = "(raise --limit to show earlier events)";

/// Prints the latest pages of the timeline at `path`, until they have `limit` events.
pub(super) async fn print(server: &Server, path: &str, limit: usize) -> anyhow::Result<Exit> {
    let mut timeline = TimelineBody::default();
    loop {
        let wanted = PAGE_EVENTS_MAX.min(limit - timeline.events.len());
        let cursor = timeline.next_cursor.as_deref();
        let cursor = cursor.map_or(String::new(), |cursor| {
            format!("&cursor={}", percent_encode(cursor))
        });
        let page_path = format!("{path}?limit={wanted}{cursor}");
        let reply = http_client::call(&server.url, &page_path, None).await?;
        if !reply.status.is_success() {
            return report_refusal(&reply);
        }
        let mut earlier: TimelineBody = parse(&reply)?;
        earlier.events.append(&mut timeline.events);
        timeline = earlier;
        if timeline.next_cursor.is_none() || timeline.events.len() >= limit {
            return server.print_list(&timeline, || table(&timeline), write_timeline);
        }
    }
}

fn describe(event: &TimelineEventBody) -> String {
    match event.kind {
        TimelineEventKind::Question => format!("{} {}", event.subject, event.summary),
        _ => event.summary.clone(),
    }
}

fn table(timeline: &TimelineBody) -> Table {
    let events = &timeline.events;
    let line = |event: &TimelineEventBody| event.line.map(|line| line.to_string());
    Table::default()
        .column("TIME", events.iter().map(|event| age(&event.started_at)))
        .column(
            "LINE",
            events.iter().map(line).map(Option::unwrap_or_default),
        )
        .text("EVENT", events.iter().map(describe))
        .note(timeline.next_cursor.is_some().then(|| MORE_NOTE.to_owned()))
}

fn write_timeline(timeline: &TimelineBody, out: &mut dyn io::Write) -> io::Result<()> {
    if timeline.next_cursor.is_some() {
        writeln!(out, "{MORE_NOTE}")?;
    } else if timeline.events.is_empty() {
        writeln!(out, "no calls or waits")?;
    }
    for event in &timeline.events {
        let line = event
            .line
            .map_or(String::new(), |line| format!("line {line}"));
        let text = describe(event).replace(char::is_control, " ");
        writeln!(out, "{}  {line:<8}  {text}", event.started_at)?;
    }
    Ok(())
}
