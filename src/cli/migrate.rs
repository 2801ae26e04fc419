//! `mcp-v8 session migrate`: asks the server to move a session to its engine, and prints what differs.

use std::io::Write as _;

use bytes::Bytes;
use service::migration::{MigrationReport, VolatileRun};

use super::exec::report_refusal;
use super::plural::count;
use super::session::{parse, path};
use super::{Exit, http_client, terminal};

/// Fails if the session stays in another engine.
pub async fn migrate(url: &str, session: &str, force: bool, json: bool) -> anyhow::Result<Exit> {
    let body = Bytes::from(serde_json::json!({ "force": force }).to_string());
    let reply = http_client::call(url, &path(session, "/migrate"), Some(body)).await?;
    if !reply.status.is_success() {
        return report_refusal(&reply);
    }
    let report: MigrationReport = parse(&reply)?;
    if json {
        let text = serde_json::to_string_pretty(&report)?;
        writeln!(terminal::stdout(), "{text}")?;
    } else {
        print(&report)?;
    }
    Ok(match report.migrated || report.runs == 0 {
        true => Exit::Completed,
        false => Exit::Failed,
    })
}

fn print(report: &MigrationReport) -> anyhow::Result<()> {
    let mut out = terminal::stdout();
    for difference in &report.differences {
        writeln!(
            out,
            "run {}: {:?}\n  was {}\n  now {}",
            difference.number,
            difference.code,
            serde_json::to_string(&difference.was)?,
            serde_json::to_string(&difference.is)?,
        )?;
    }
    for VolatileRun { number, cause } in &report.volatile_runs {
        writeln!(
            out,
            "run {number} {cause}, so a replay may store other values"
        )?;
    }
    for name in &report.changed_values {
        writeln!(out, "{name:?} gets a new value in each replay")?;
    }
    let certain = report.differing_runs + report.changed_values.len();
    let findings = match (certain, report.volatile_runs.len()) {
        (0, possible @ 1..) => format!("{possible} of which may store other values"),
        _ => count(certain as u64, "difference"),
    };
    let outcome = match (report.migrated, report.runs) {
        (true, _) => "was migrated to the new engine",
        (false, 0) => "has nothing to migrate",
        (false, _) => "is unchanged (use --force to accept the differences)",
    };
    writeln!(
        out,
        "{:?} {outcome}: {}, {findings}",
        report.session,
        count(report.runs as u64, "run")
    )?;
    Ok(())
}
