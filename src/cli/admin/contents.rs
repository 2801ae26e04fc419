//! `mcp-v8 admin contents`: counts of the objects that a cluster stores.

use cluster::proto::{ContentsReply, ContentsRequest};
use serde::Serialize;

use super::args::OutputFormat;
use super::connection::{Connection, target};
use super::error::AdminError;
use super::print::{columns, print};
use crate::cli::Exit;

#[derive(Serialize)]
struct Contents {
    applied_index: u64,
    sessions: u64,
    heaps: u64,
    loose_heaps: u64,
    images: u64,
    tags: u64,
    tasks: Tasks,
    agents: u64,
    templates: u64,
    engines: u64,
    blobs: u64,
    loose_blobs: u64,
    idempotency_keys: u64,
    warm: Vec<WarmSessions>,
}

#[derive(Serialize)]
struct Tasks {
    scheduled: u64,
    queued: u64,
    running: u64,
    waiting: u64,
    ended: u64,
}

/// One node's warm sessions, which are those that have a live process.
#[derive(Serialize)]
struct WarmSessions {
    node: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    sessions: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<u64>,
}

/// Prints the replicated counts, as the leader reports them, and each node's warm sessions.
pub async fn contents(connection: &Connection, form: OutputFormat) -> Result<Exit, AdminError> {
    let overview = connection.overview().await?;
    let of = async |connection: &Connection, target| {
        let request = ContentsRequest {
            target: Some(target),
        };
        connection
            .call(request, async |mut client, request| {
                client.contents(request).await
            })
            .await
    };
    let all = of(connection, target(&overview.name)).await?;
    let answers = connection.ask_each_member(&overview.members, of).await;
    let warm = answers.into_iter().map(|(node, own)| WarmSessions {
        node,
        sessions: own.as_ref().ok().map(|own| own.sessions_warm),
        bytes: own.as_ref().ok().map(|own| own.sessions_warm_bytes),
    });
    let warm = warm.collect();
    print(form, &Contents::new(&all, warm), Contents::text)?;
    Ok(Exit::Completed)
}

impl Contents {
    fn new(all: &ContentsReply, warm: Vec<WarmSessions>) -> Self {
        Self {
            applied_index: all.applied_index,
            sessions: all.sessions,
            heaps: all.heaps,
            loose_heaps: all.loose_heaps,
            images: all.images,
            tags: all.tags,
            tasks: Tasks {
                scheduled: all.tasks_scheduled,
                queued: all.tasks_queued,
                running: all.tasks_running,
                waiting: all.tasks_waiting(),
                ended: all.tasks_ended,
            },
            agents: all.agents(),
            templates: all.templates(),
            engines: all.engines,
            blobs: all.blobs,
            loose_blobs: all.loose_blobs,
            idempotency_keys: all.idempotency_keys,
            warm,
        }
    }

    fn text(&self) -> String {
        let tasks = &self.tasks;
        let rows = [
            ("sessions", self.sessions.to_string()),
            (
                "heaps",
                format!("{} ({} unreferenced)", self.heaps, self.loose_heaps),
            ),
            ("images", self.images.to_string()),
            ("tags", self.tags.to_string()),
            (
                "tasks",
                format!(
                    "{} scheduled, {} queued, {} running, {} waiting, {} ended",
                    tasks.scheduled, tasks.queued, tasks.running, tasks.waiting, tasks.ended
                ),
            ),
            ("agents", self.agents.to_string()),
            ("templates", self.templates.to_string()),
            ("engines", self.engines.to_string()),
            (
                "blobs",
                format!("{} ({} unreferenced)", self.blobs, self.loose_blobs),
            ),
            ("idempotency keys", self.idempotency_keys.to_string()),
        ];
        let rows = rows.map(|(name, value)| vec![name.to_owned(), value]);
        let warm: Vec<_> = self.warm.iter().map(WarmSessions::row).collect();
        format!(
            "{}\n\n{}",
            columns(&["KIND", "COUNT"], &rows),
            columns(&["NODE", "WARM SESSIONS", "WARM KIB"], &warm)
        )
    }
}

impl WarmSessions {
    fn row(&self) -> Vec<String> {
        let known =
            |value: Option<u64>| value.map_or_else(|| "no answer".to_owned(), |it| it.to_string());
        vec![
            self.node.clone(),
            known(self.sessions),
            known(self.bytes.map(|bytes| bytes >> 10)),
        ]
    }
}
