//! `mcp-v8 session migrate`: moves a session to the server's current engine by replaying its runs.

use std::io::Write as _;
use std::sync::Arc;

use anyhow::{bail, ensure};
use axum::http::Method;
use bytes::Bytes;
use common::config::RunOptions;
use common::error_code::ErrorCode;
use runs::run::{COMMIT_FILES_CODE, Status};
use serde::Serialize;
use serde_json::Value;
use serde_json::value::RawValue;
use service::migration::{RunResponse, volatile_cause};
use wire::{
    CommitBody, CommitListBody, ErrorBody, ExecutionBody, ExecutionRequestBody, LanguageName,
    ResetSessionBody, SessionBody, SessionDiffBody,
};

use super::exec::{problem, report_refusal};
use super::http_client::{self, Reply};
use super::session::{parse, path};
use super::{Exit, terminal};

/// Number of commits requested per page of history.
const PAGE: usize = 100;
/// Suffix of the temporary copy's name. It explains the copy to an operator who comes across it.
const SUFFIX: &str = " (migrating)";
/// Maximum number of rounds in which the copy catches up with runs that arrived during the migration.
const ROUNDS_MAX: usize = 16;

/// The outcome of a migration.
#[derive(Debug, Serialize)]
struct Report {
    session: String,
    migrated: bool,
    from_engine: String,
    to_engine: String,
    runs: usize,
    /// Runs whose replay differed from the original.
    differences: Vec<Difference>,
    /// Runs with the same response, whose replay may have stored other values.
    volatile_runs: Vec<VolatileRun>,
    /// The variables and files that differ between two replays.
    changed_values: Vec<String>,
}

impl Report {
    fn has_findings(&self) -> bool {
        !(self.differences.is_empty()
            && self.volatile_runs.is_empty()
            && self.changed_values.is_empty())
    }
}

#[derive(Debug, Serialize)]
struct VolatileRun {
    number: u64,
    cause: String,
}

#[derive(Debug, Serialize)]
struct Difference {
    number: u64,
    code: String,
    was: RunResponse,
    is: RunResponse,
}

/// Replays every run in a temporary session and applies the tests of `service::migration`. If they all pass, or `force`
/// is set, moves the session to the resulting heap.
pub async fn migrate(url: &str, session: &str, force: bool, json: bool) -> anyhow::Result<Exit> {
    let old: SessionBody = match get(url, &path(session, "")).await? {
        Ok(reply) => parse(&reply)?,
        Err(exit) => return Ok(exit),
    };
    let mut report = Report {
        session: session.to_owned(),
        migrated: false,
        from_engine: old.engine,
        to_engine: String::new(),
        runs: 0,
        differences: Vec::new(),
        volatile_runs: Vec::new(),
        changed_values: Vec::new(),
    };
    let copy = format!("{session}{SUFFIX}");
    // Remove any copy left by an earlier attempt.
    delete(url, &copy).await?;
    let repeated = replay(url, &copy, force, &mut report).await;
    // The copy is no longer needed: the session has either moved to the copy's heap or is unchanged.
    delete(url, &copy).await?;
    if let Err(exit) = repeated? {
        return Ok(exit);
    }
    print(&report, json)?;
    Ok(match report.migrated || report.runs == 0 {
        true => Exit::Completed,
        false => Exit::Failed,
    })
}

/// Replays the session's runs in `copy`, then moves the session to the copy's heap.
///
/// The move is a compare-and-swap on the last replayed heap, so concurrent runs are not lost: the next round replays
/// them.
async fn replay(
    url: &str,
    copy: &str,
    force: bool,
    report: &mut Report,
) -> anyhow::Result<Result<(), Exit>> {
    let session = report.session.clone();
    // The last replayed heap of the session, and the corresponding heap of the copy.
    let (mut stood, mut stands) = (None, None);
    // The corresponding heap of a second replay.
    let mut twin = None;
    for round in 0..ROUNDS_MAX {
        let commits = match runs_after(url, &session, stood.as_deref()).await? {
            Ok(commits) => commits,
            Err(exit) => return Ok(Err(exit)),
        };
        ensure_replayable(&session, &commits)?;
        for commit in commits.iter().cloned() {
            let reply = post(url, "/api/exec", &request(&commit, copy)?).await?;
            if !reply.status.is_success() {
                // `ensure_replayable` has excluded the runs for which a current server refuses this field.
                ensure!(
                    problem(&reply)?.field.as_deref() != Some("replies_of"),
                    "the server is older than 0.3.0 and cannot replay run {} of {session:?} without network access. \
                     The session is unchanged. Upgrade all nodes, then migrate it",
                    commit.number
                );
                return Ok(Err(report_refusal(&reply)?));
            }
            let made: ExecutionBody = parse(&reply)?;
            if report.to_engine.is_empty() {
                report.to_engine = match get(url, &path(copy, "")).await? {
                    Ok(reply) => parse::<SessionBody>(&reply)?.engine,
                    Err(exit) => return Ok(Err(exit)),
                };
                if report.to_engine == report.from_engine && !force {
                    return Ok(Ok(()));
                }
            }
            ensure!(
                made.parent == stands || made.heap == stands,
                "another client ran code in {copy:?}: check whether {session:?} is already being migrated"
            );
            report.runs += 1;
            let is = response(
                made.status,
                made.result,
                made.result_text,
                made.output,
                made.error,
            );
            let was = response(
                commit.status,
                commit.result,
                commit.result_text,
                commit.output,
                commit.error,
            );
            if !was.is_reproduced_by(&is) {
                report.differences.push(Difference {
                    number: commit.number,
                    code: commit.code,
                    was,
                    is,
                });
            } else if let Some(cause) = volatile_cause(&commit.code, made.read_clock_or_random) {
                let number = commit.number;
                report.volatile_runs.push(VolatileRun { number, cause });
            }
            (stood, stands) = (Some(commit.heap), made.heap);
        }
        if !force
            && report.differences.is_empty()
            && let Some(first) = &stands
        {
            match compare_with_second_replay(url, copy, &commits, first, &mut twin).await? {
                Ok(names) => report.changed_values = names,
                Err(exit) => return Ok(Err(exit)),
            }
        }
        if stood.is_none() || (report.has_findings() && !force) {
            return Ok(Ok(()));
        }
        ensure!(
            stands.is_some(),
            "the new engine could not commit any run of {session:?}; the session is unchanged"
        );
        if round == 0 {
            commit_background_files(url, &session).await?;
        }
        let there = ResetSessionBody {
            heap: stands.clone(),
            commit: None,
            if_heap: stood.clone(),
        };
        let moved = post(url, &path(&session, "/reset"), &there).await?;
        if moved.status.is_success() {
            report.migrated = true;
            return Ok(Ok(()));
        }
        if problem(&moved)?.code != ErrorCode::HeapMismatch.as_str() {
            return Ok(Err(report_refusal(&moved)?));
        }
    }
    bail!(
        "{session:?} receives new runs faster than they can be replayed and was not migrated: retry when it is less \
         busy"
    )
}

/// Replays `commits` again on top of `twin`, and returns the variables and files that differ from the heap `first`. The
/// copy is at `first` before and afterwards.
async fn compare_with_second_replay(
    url: &str,
    copy: &str,
    commits: &[CommitBody],
    first: &str,
    twin: &mut Option<String>,
) -> anyhow::Result<Result<Vec<String>, Exit>> {
    let reset = path(copy, "/reset");
    if let Some(heap) = twin {
        let reply = post(url, &reset, &serde_json::json!({ "heap": heap })).await?;
        if !reply.status.is_success() {
            return Ok(Err(report_refusal(&reply)?));
        }
    } else {
        delete(url, copy).await?;
    }
    for commit in commits {
        let reply = post(url, "/api/exec", &request(commit, copy)?).await?;
        if !reply.status.is_success() {
            return Ok(Err(report_refusal(&reply)?));
        }
    }
    let diff: SessionDiffBody = match get(url, &path(copy, &format!("/diff?from={first}"))).await? {
        Ok(reply) => parse(&reply)?,
        Err(exit) => return Ok(Err(exit)),
    };
    *twin = diff.to;
    let reply = post(url, &reset, &serde_json::json!({ "heap": first })).await?;
    if !reply.status.is_success() {
        return Ok(Err(report_refusal(&reply)?));
    }
    let variables = diff.differences.into_iter().map(|variable| variable.name);
    let files = diff.files.into_iter().map(|file| file.path);
    let directories = diff.tool_directories.into_keys();
    Ok(Ok(variables.chain(files).chain(directories).collect()))
}

/// The migration ends the session's processes. What this run misses, the node commits in a fork.
async fn commit_background_files(url: &str, session: &str) -> anyhow::Result<()> {
    let listed = http_client::call(url, &path(session, "/processes"), None).await?;
    if listed.status.is_success() && parse::<Value>(&listed)?["processes"].get(0).is_some() {
        let run = serde_json::json!({"session": session, "code": COMMIT_FILES_CODE});
        post(url, "/api/exec", &run).await?;
    }
    Ok(())
}

/// Fails if any of these runs cannot be replayed safely.
fn ensure_replayable(session: &str, commits: &[CommitBody]) -> anyhow::Result<()> {
    if let Some(commit) = commits.iter().find(|commit| commit.step_of.is_some()) {
        bail!(
            "run {} of {session:?} is a step of a task and can't be replayed. The session stays in its current engine. \
             To use the new engine, start a new session and pass the data as `input`",
            commit.number
        );
    }
    let would_call = |commit: &&CommitBody| {
        (commit.called_out || !commit.calls.is_empty()) && !commit.replies_kept
    };
    match commits.iter().find(would_call) {
        None => Ok(()),
        Some(commit) => bail!(
            "run {} of {session:?} made calls outside its sandbox, and the responses were not stored (see \
             --replies-kept-mb), so it can't be replayed. The session stays in its current engine. To use the new \
             engine, start a new session and pass the data as `input`",
            commit.number
        ),
    }
}

/// The session's runs after `heap`, or all of its runs if `heap` is `None`, oldest first.
async fn runs_after(
    url: &str,
    session: &str,
    heap: Option<&str>,
) -> anyhow::Result<Result<Vec<CommitBody>, Exit>> {
    let mut commits = Vec::new();
    let mut from = String::new();
    loop {
        let path = path(session, &format!("/log?limit={PAGE}{from}"));
        let page: CommitListBody = match get(url, &path).await? {
            Ok(reply) => parse(&reply)?,
            Err(exit) => return Ok(Err(exit)),
        };
        let known = |commit: &CommitBody| Some(&commit.heap[..]) == heap;
        let end = page.commits.iter().position(known);
        let count = end.unwrap_or(page.commits.len());
        commits.extend(page.commits.into_iter().take(count));
        match page.next_from {
            Some(next) if end.is_none() => from = format!("&from={next}"),
            _ => {
                let first = commits
                    .last()
                    .map_or(1, |commit: &CommitBody| commit.number);
                ensure!(
                    end.is_some() || first == 1,
                    "the history of {session:?} was trimmed and starts at run {first}, so it can't be replayed. The \
                     session stays in its current engine. To use the new engine, start a new session and pass the data \
                     as `input`"
                );
                ensure!(
                    end.is_some() || heap.is_none(),
                    "{session:?} was reset to an earlier state during the migration and was not migrated: try again"
                );
                break;
            }
        }
    }
    commits.reverse();
    Ok(Ok(commits))
}

fn request(commit: &CommitBody, session: &str) -> anyhow::Result<ExecutionRequestBody> {
    let language: LanguageName = serde_json::from_value(Value::String(commit.language.clone()))?;
    Ok(ExecutionRequestBody {
        code: commit.code.clone(),
        language: Some(language),
        input: commit.input.clone(),
        session: Some(session.to_owned()),
        // Always set: code that made no call in the old engine may make one in the new engine.
        replies_of: Some(commit.heap.clone()),
        ..RunOptions::from(commit.limits.unwrap_or_default()).into()
    })
}

fn response(
    status: Status,
    result: Option<Arc<RawValue>>,
    result_text: Option<Arc<str>>,
    output: String,
    error: Option<ErrorBody>,
) -> RunResponse {
    RunResponse {
        status,
        result,
        result_text,
        output,
        error: error.map(|error| (error.name, error.message)),
    }
}

async fn get(url: &str, path: &str) -> anyhow::Result<Result<Reply, Exit>> {
    let reply = http_client::call(url, path, None).await?;
    Ok(match reply.status.is_success() {
        true => Ok(reply),
        false => Err(report_refusal(&reply)?),
    })
}

async fn post(url: &str, path: &str, body: &impl Serialize) -> anyhow::Result<Reply> {
    let json = Bytes::from(serde_json::to_vec(body)?);
    Ok(http_client::call(url, path, Some(json)).await?)
}

/// Deletes a session. It is not an error if the session does not exist.
async fn delete(url: &str, session: &str) -> anyhow::Result<()> {
    http_client::send(url, Method::DELETE, &path(session, ""), None).await?;
    Ok(())
}

fn print(report: &Report, json: bool) -> anyhow::Result<()> {
    let mut out = terminal::stdout();
    if json {
        writeln!(out, "{}", serde_json::to_string_pretty(report)?)?;
        return Ok(());
    }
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
    let certain = report.differences.len() + report.changed_values.len();
    let findings = match (certain, report.volatile_runs.len()) {
        (0, possible @ 1..) => format!("{possible} of which may store other values"),
        _ => format!("{certain} differences"),
    };
    let outcome = match (report.migrated, report.runs) {
        (true, _) => "was migrated to the new engine",
        (false, 0) => "has nothing to migrate",
        (false, _) => "is unchanged (use --force to accept the differences)",
    };
    writeln!(
        out,
        "{:?} {outcome}: {} runs, {findings}",
        report.session, report.runs
    )?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_runs_with_unrecorded_calls() {
        let commit = |number: u64, called_out: bool| -> CommitBody {
            let text = format!(
                "{{\"heap\":\"\",\"number\":{number},\"code\":\"\",\"language\":\"auto\",\"status\":\"completed\",\
                 \"output\":\"\",\"called_out\":{called_out},\"delta_bytes\":0,\"committed_at\":\"\"}}"
            );
            serde_json::from_str(&text).expect("well formed")
        };
        let plain = [commit(1, false), commit(2, false)];
        assert!(ensure_replayable("s", &plain).is_ok());
        let repeated = request(&plain[0], "copy").expect("the language is valid");
        assert!(
            repeated.replies_of.is_some(),
            "a replay must not use the network"
        );
        let mut kept = commit(1, true);
        kept.replies_kept = true;
        assert!(ensure_replayable("s", &[kept.clone()]).is_ok());
        let repeated = request(&kept, "copy").expect("the language is valid");
        assert_eq!(repeated.replies_of, Some(kept.heap.clone()));
        let error = ensure_replayable("s", &[kept, commit(2, true)]).expect_err("refused");
        let text = error.to_string();
        assert!(
            text.contains("run 2") && text.contains("new session"),
            "{text}"
        );
    }
}
