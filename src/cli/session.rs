//! `mcp-v8 session`: manages sessions through the HTTP API.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::Context as _;
use axum::http::Method;
use bytes::Bytes;
use runs::files::{PatchOmission, quoted_path};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use wire::{
    CommitListBody, CreateSessionBody, HandOverBody, LEFT_HEAP, LeftHeapBody, PurgeBody,
    PurgeReportBody, ReflogBody, RenameSessionBody, ResetSessionBody, SessionBody, SessionDiffBody,
    SessionListBody, runs,
};

use super::copy::copy;
use super::exec::report_refusal;
use super::forward::forward;
use super::http_client::{self, Reply};
use super::migrate::migrate;
use super::repl::typed_code;
use super::server::Server;
use super::session_args::{PointArgs, SessionArgs, SessionCommand};
use super::{Exit, lists, progress, terminal};

/// Number of sessions requested per page.
const PAGE: usize = 1000;
/// Maximum characters of a run's code, and of its result, shown by `session log`.
const CODE_SHOWN: usize = 60;
/// Maximum lines of a run's console output shown by `session log`.
const OUTPUT_LINES_SHOWN: usize = 3;
/// Maximum characters shown per line of console output.
const LINE_SHOWN: usize = 100;

/// Runs a `session` subcommand.
pub async fn session(args: SessionArgs) -> anyhow::Result<Exit> {
    let SessionArgs { server, command } = args;
    let client = Sessions { server };
    match command {
        SessionCommand::List { prefix } => client.list(&prefix).await,
        SessionCommand::Create {
            name,
            template,
            persist_tmp,
            options,
        } => {
            let body = CreateSessionBody {
                name,
                template,
                persist_tmp,
                ..options.into_body()
            };
            client.post("/api/sessions", &body).await
        }
        SessionCommand::Show { session } => {
            client.show(Method::GET, &path(&session, ""), None).await
        }
        SessionCommand::Resume { session } => {
            super::task::submit_task(&client.server, &path(&session, "/resume"), Bytes::new()).await
        }
        SessionCommand::Reflog { session, limit } => client.reflog(&session, limit).await,
        SessionCommand::Purge {
            session,
            all,
            unreferenced,
        } => {
            let body = PurgeBody {
                session,
                all,
                unreferenced,
            };
            client.purge(&body).await
        }
        SessionCommand::Diff {
            session,
            from,
            to,
            path,
            patch,
        } => client.diff(&session, from, &to, path, patch).await,
        SessionCommand::Log {
            session,
            from,
            limit,
        } => client.log(&session, from, limit).await,
        SessionCommand::Fork {
            session,
            name,
            point: PointArgs { commit, heap },
            persist_tmp,
            options,
        } => {
            let from = heap.is_none().then_some(wire::ForkedFrom::Session(session));
            let body = CreateSessionBody {
                name: Some(name),
                from,
                heap,
                commit,
                persist_tmp,
                ..options.into_body()
            };
            client.post("/api/sessions", &body).await
        }
        SessionCommand::Reset {
            session,
            point: PointArgs { commit, heap },
        } => {
            let body = ResetSessionBody {
                heap,
                commit,
                if_heap: None,
            };
            client.post(&path(&session, "/reset"), &body).await
        }
        SessionCommand::Rename {
            session,
            name,
            replace,
        } => {
            let body = RenameSessionBody { name, replace };
            client.post(&path(&session, "/rename"), &body).await
        }
        SessionCommand::Chown { session, owner } => {
            let body = HandOverBody { owner };
            client.post(&path(&session, "/chown"), &body).await
        }
        SessionCommand::Delete { session } => {
            let path = path(&session, "");
            let reply = http_client::send(&client.server.url, Method::DELETE, &path, None).await?;
            if !reply.status.is_success() {
                return report_refusal(&reply);
            }
            let left = reply
                .headers
                .get(LEFT_HEAP)
                .and_then(|left| left.to_str().ok());
            let deleted = json!({ "deleted": session, "left": left });
            client.server.print(&deleted, |_, out| match left {
                Some(left) => writeln!(out, "{}", restore_hint(left)),
                None => Ok(()),
            })
        }
        SessionCommand::Export {
            session,
            file,
            engine,
        } => client.export(&session, &file, engine).await,
        SessionCommand::Cp { from, to } => copy(&client.server, &from, &to).await,
        SessionCommand::Forward { session, ports } => {
            Box::pin(forward(&client.server, &session, ports)).await
        }
        SessionCommand::Migrate { session, force } => {
            migrate(&client.server.url, &session, force, client.server.json).await
        }
        SessionCommand::Import { file, session } => client.import(&session, &file).await,
    }
}

/// A client for a server's session routes.
struct Sessions {
    server: Server,
}

impl Sessions {
    async fn list(&self, prefix: &str) -> anyhow::Result<Exit> {
        let mut all = SessionListBody {
            sessions: Vec::new(),
            next_cursor: None,
        };
        let path = format!(
            "/api/sessions?limit={PAGE}&prefix={}",
            percent_encode(prefix)
        );
        let take = |page: SessionListBody| {
            all.sessions.extend(page.sessions);
            page.next_cursor
        };
        if let Some(refused) = self.server.pages(&path, take).await? {
            return Ok(refused);
        }
        let table = || lists::sessions(&all.sessions);
        self.server.print_list(&all, table, |all, out| {
            for session in &all.sessions {
                write_session(session, out)?;
            }
            Ok(())
        })
    }

    async fn log(&self, session: &str, from: Option<String>, limit: usize) -> anyhow::Result<Exit> {
        let from = from.map_or(String::new(), |from| {
            format!("&from={}", percent_encode(&from))
        });
        let path = path(session, &format!("/log?limit={limit}{from}"));
        let reply = http_client::call(&self.server.url, &path, None).await?;
        if !reply.status.is_success() {
            return report_refusal(&reply);
        }
        let log: CommitListBody = parse(&reply)?;
        let table = || lists::commits(&log.commits);
        self.server.print_list(&log, table, |log, out| {
            for commit in &log.commits {
                let code: String = typed_code(&commit.code).chars().take(CODE_SHOWN).collect();
                let summary = match (&commit.error, &commit.result_text) {
                    (Some(error), _) => format!("{}: {}", error.name, error.message),
                    (None, Some(text)) => text.to_string(),
                    (None, None) => String::new(),
                };
                let summary: String = summary.chars().take(CODE_SHOWN).collect();
                writeln!(
                    out,
                    "{:>6}  {}  {}  {:?}  {summary:?}",
                    commit.number,
                    commit.heap,
                    commit.status.as_str(),
                    code
                )?;
                for line in commit.output.lines().take(OUTPUT_LINES_SHOWN) {
                    // Untrusted code wrote this output, so strip terminal control characters.
                    let line = line.chars().filter(|it| !it.is_control());
                    let line: String = line.take(LINE_SHOWN).collect();
                    writeln!(out, "        | {line}")?;
                }
            }
            Ok(())
        })
    }

    async fn reflog(&self, session: &str, limit: usize) -> anyhow::Result<Exit> {
        let path = path(session, &format!("/reflog?limit={limit}"));
        let reply = http_client::call(&self.server.url, &path, None).await?;
        if !reply.status.is_success() {
            return report_refusal(&reply);
        }
        let reflog: ReflogBody = parse(&reply)?;
        let table = || lists::reflog(&reflog.left);
        self.server.print_list(&reflog, table, |reflog, out| {
            reflog.left.iter().try_for_each(|left| {
                let LeftHeapBody { heap, commits, .. } = left;
                let by = left.by.as_str();
                writeln!(out, "{}  {heap}  {}  {by}", left.left_at, runs(*commits))
            })
        })
    }

    async fn purge(&self, body: &PurgeBody) -> anyhow::Result<Exit> {
        let body = Some(("application/json", Bytes::from(serde_json::to_vec(body)?)));
        let reply = http_client::send(&self.server.url, Method::POST, "/api/purge", body).await?;
        if !reply.status.is_success() {
            return report_refusal(&reply);
        }
        self.server
            .print(&parse::<PurgeReportBody>(&reply)?, |report, out| {
                writeln!(out, "sessions purged: {}", report.sessions)?;
                writeln!(out, "heaps purged: {}", report.heaps)?;
                writeln!(out, "quota freed: {} bytes", report.freed_bytes)?;
                if report.retained_heaps > 0 {
                    let users = "a fork, tag, template, task or reflog";
                    writeln!(out, "heaps that {users} needs: {}", report.retained_heaps)?;
                }
                Ok(())
            })
    }

    async fn diff(
        &self,
        session: &str,
        from: Option<String>,
        to: &str,
        only: Option<String>,
        wants_patch: bool,
    ) -> anyhow::Result<Exit> {
        let from = from.map_or(String::new(), |from| {
            format!("&from={}", percent_encode(&from))
        });
        let only = only.map_or(String::new(), |only| {
            format!("&path={}", percent_encode(&only))
        });
        let patch = if wants_patch { "&patch=true" } else { "" };
        let path = path(
            session,
            &format!("/diff?to={}{from}{only}{patch}", percent_encode(to)),
        );
        let reply = http_client::call(&self.server.url, &path, None).await?;
        if !reply.status.is_success() {
            return report_refusal(&reply);
        }
        let diff: SessionDiffBody = parse(&reply)?;
        let exit = self.server.print(&diff, |diff, out| {
            let mut lines = diff.lines().into_iter().map(|line| terminal::field(&line));
            lines.try_for_each(|line| writeln!(out, "{line}"))?;
            out.write_all(diff.patch().as_bytes())
        })?;
        if wants_patch && !report_omissions(&diff) {
            return Ok(Exit::Failed);
        }
        Ok(exit)
    }

    async fn post(&self, path: &str, body: &impl Serialize) -> anyhow::Result<Exit> {
        let json = Bytes::from(serde_json::to_vec(body)?);
        self.show(Method::POST, path, Some(("application/json", json)))
            .await
    }

    /// Sends a request whose response is a session, and prints that session.
    async fn show(
        &self,
        method: Method,
        path: &str,
        body: Option<(&str, Bytes)>,
    ) -> anyhow::Result<Exit> {
        let reply = http_client::send(&self.server.url, method, path, body).await?;
        if !reply.status.is_success() {
            return report_refusal(&reply);
        }
        self.server
            .print(&parse::<SessionBody>(&reply)?, write_session_details)
    }

    async fn import(&self, session: &str, file: &Path) -> anyhow::Result<Exit> {
        let unreadable = || format!("can't read {}", file.display());
        let source = tokio::fs::File::open(file).await.with_context(unreadable)?;
        let metadata = source.metadata().await.with_context(unreadable)?;
        anyhow::ensure!(!metadata.is_dir(), "{}: it is a directory", unreadable());
        // A pipe has no length.
        let size = metadata.is_file().then_some(metadata.len());
        let length = size.map(|size| size.to_string());
        let headers = Vec::from_iter(length.as_deref().map(|length| ("content-length", length)));
        let body = progress::upload(source, size);
        let body = Some(("application/octet-stream", body));
        let path = path(session, "/import");
        let response =
            http_client::open_with_headers(&self.server.url, Method::POST, &path, body, &headers)
                .await?;
        let reply = http_client::read_accepted(response.map(axum::body::Body::new)).await?;
        self.server
            .print(&parse::<SessionBody>(&reply)?, write_session_details)
    }

    async fn export(&self, session: &str, file: &Path, engine: bool) -> anyhow::Result<Exit> {
        let path = path(session, &format!("/export?engine={engine}"));
        let response = http_client::open(&self.server.url, Method::GET, &path, None).await?;
        if !response.status().is_success() {
            return report_refusal(&http_client::read_reply(&self.server.url, response).await?);
        }
        // The file is created afterwards, so that an interrupted download leaves none.
        let mut bytes: Vec<u8> = Vec::new();
        progress::download(response.into_body(), &mut bytes, true).await?;
        let made = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(file);
        let written = made.and_then(|mut made| {
            made.write_all(&bytes)?;
            made.sync_all()
        });
        written.with_context(|| format!("can't write {}", file.display()))?;
        let exported = json!({ "file": file.to_string_lossy(), "bytes": bytes.len() });
        self.server
            .print(&exported, |_, out| writeln!(out, "{} bytes", bytes.len()))
    }
}

fn write_session_details(session: &SessionBody, out: &mut dyn io::Write) -> io::Result<()> {
    write_session(session, out)?;
    if let Some(left) = &session.left {
        writeln!(out, "{}", restore_hint(left))?;
    }
    for warning in &session.warnings {
        eprintln!("mcp-v8: warning: {warning}");
    }
    for (name, value) in &session.labels {
        writeln!(out, "label: {name}={value}")?;
    }
    if let Some(seconds) = session.idle_secs {
        writeln!(out, "deleted after {seconds} s without use")?;
    }
    let next = match (session.warm, session.restore_bytes) {
        (Some(true), _) => "warm: a process is ready for the next run".to_owned(),
        (_, Some(bytes)) => format!("cold: the next run first restores {bytes} bytes"),
        _ => return Ok(()),
    };
    writeln!(out, "{next}  engine {}", session.engine)
}

fn restore_hint(left: &str) -> String {
    format!("previous heap {left}: restore it with `reset --heap` or `fork --heap`")
}

fn write_session(session: &SessionBody, out: &mut dyn io::Write) -> io::Result<()> {
    let owner = session.belongs_to.as_ref();
    let owner = owner.map_or_else(String::new, |owner| format!(" owned by {owner:?}"));
    let place = match &session.node {
        Some(node) => format!("on {node}"),
        None => "can start on any node".to_owned(),
    };
    writeln!(
        out,
        "{:?}{owner}  {}  {}  {place}",
        session.name,
        session.runs(),
        session.heap.as_deref().unwrap_or("no heap yet"),
    )
}

pub(super) fn parse<T: DeserializeOwned>(reply: &Reply) -> anyhow::Result<T> {
    serde_json::from_slice(&reply.body).context("unexpected response from the server")
}

pub(super) fn path(session: &str, rest: &str) -> String {
    format!("/api/sessions/{}{rest}", percent_encode(session))
}

/// Percent-encodes `text` for use as a path segment or a query value.
pub(super) fn percent_encode(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            escaped.push(char::from(byte));
        } else {
            escaped.push_str(&format!("%{byte:02X}"));
        }
    }
    escaped
}

/// Says on standard error what a patch leaves out, because `git apply` ignores the list above it. Returns whether the
/// patch has all that git could apply.
fn report_omissions(diff: &SessionDiffBody) -> bool {
    let mut missing = diff.files_beyond_limit();
    let mut left_out: Vec<_> = diff.tool_directories.keys().cloned().collect();
    for file in diff.files.iter().filter(|file| file.patch.is_none()) {
        left_out.push(file.path.clone());
        missing += usize::from(file.patch_omitted != Some(PatchOmission::Unsupported));
    }
    for path in left_out {
        eprintln!(
            "mcp-v8: warning: the patch leaves out {}",
            quoted_path(&path)
        );
    }
    if missing > 0 {
        eprintln!(
            "mcp-v8: the patch has reached its limits and lacks {missing} of the changed files: ask for fewer with --path, or \
             copy the rest with `mcp-v8 session cp`"
        );
    }
    missing == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped() {
        assert_eq!(path("a/b ü", "/log"), "/api/sessions/a%2Fb%20%C3%BC/log");
    }
}
