//! Renders the plan or the progress of an erasure.

use std::collections::BTreeMap;

use cluster::proto::{ErasureKind, ErasurePhase, ErasureStatus};
use common::caller::Owner;
use serde::Serialize;
use wire::rfc3339;

use crate::cli::admin::columns;

/// The copies that the cluster can neither find nor delete.
const EXTERNAL: [&str; 5] = [
    "backups, exported sessions, and copies of data directories",
    "audit logs, node logs and traces",
    "data sent to projects, mounts, MCP servers, models, webhooks and other hosts",
    "freed disk blocks, swap, and a bucket's old object versions and incomplete uploads",
    "forks from which a history limit has removed all shared runs",
];

/// A loss that is not limited to the target, so the operator must see it before confirming.
const ARCHIVE_WARNING: &str = "if the cluster has a bucket, this also deletes the archives of earlier clusters under its prefix, with the data of all owners";

/// The plan or the progress of one erasure.
#[derive(Serialize)]
pub struct ErasureReport {
    /// `None` in a dry run.
    pub(super) id: Option<u64>,
    kind: &'static str,
    pub(super) owner: String,
    /// Known only to the command that starts the erasure.
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) task: Option<String>,
    #[serde(serialize_with = "serialize_phase")]
    phase: ErasurePhase,
    started_at: Option<String>,
    finished_at: Option<String>,
    erased: BTreeMap<&'static str, u64>,
    pending_nodes: Vec<String>,
    down_nodes: Vec<String>,
    pending_bucket: bool,
    out_of_reach: OutOfReach,
    /// Set only in a plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<&'static str>,
}

#[derive(Serialize)]
struct OutOfReach {
    retained_heaps: u64,
    holders: Vec<Holder>,
    holder_count: u64,
    shared_blobs: u64,
    removed_nodes: Vec<String>,
    former_nodes: u64,
    bucket_is_versioned: bool,
    external: &'static [&'static str],
}

#[derive(Serialize)]
struct Holder {
    kind: String,
    owner: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
}

#[derive(Serialize)]
pub(super) struct ErasureList {
    pub erasures: Vec<ErasureReport>,
}

fn phase_name(phase: ErasurePhase) -> &'static str {
    match phase {
        ErasurePhase::Unspecified => "planned",
        ErasurePhase::Deleting => "deleting",
        ErasurePhase::Evicting => "evicting",
        ErasurePhase::Collecting => "collecting",
        ErasurePhase::Cleaning => "cleaning",
        ErasurePhase::Done => "done",
    }
}

fn serialize_phase<S: serde::Serializer>(
    phase: &ErasurePhase,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(phase_name(*phase))
}

/// Describes an object whose name may be unknown.
fn describe(kind: &str, name: &str, owner: &str) -> String {
    if name.is_empty() {
        format!("{kind} of {owner}")
    } else {
        format!("{kind} {name} of {owner}")
    }
}

impl ErasureReport {
    /// Converts a node's reply, which never has the name of the erased `session`.
    pub fn new(status: ErasureStatus, session: Option<String>) -> Self {
        let record = status.record.unwrap_or_default();
        let phase = record.phase();
        let target = record.target.unwrap_or_default();
        let counts = record.counts.unwrap_or_default();
        let retained = record.retained.unwrap_or_default();
        let holders = retained.holders.into_iter().map(|holder| Holder {
            kind: holder.kind,
            owner: Owner::of_record(&holder.owner).to_string(),
            name: holder.name,
        });
        let time = |time_ms: u64| (time_ms > 0).then(|| rfc3339(time_ms));
        Self {
            id: (record.id > 0).then_some(record.id),
            kind: match target.kind() {
                ErasureKind::Owner => "owner",
                ErasureKind::Session => "session",
                ErasureKind::Task => "task",
                ErasureKind::Unspecified => "unknown",
            },
            owner: Owner::of_record(&target.owner).to_string(),
            session,
            task: (!target.task.is_empty()).then_some(target.task),
            phase,
            started_at: time(record.started_ms),
            finished_at: time(record.finished_ms),
            erased: BTreeMap::from([
                ("sessions", counts.sessions),
                ("heaps", counts.heaps),
                ("tasks", counts.tasks),
                ("agents", counts.agents),
                ("tags", counts.tags),
                ("templates", counts.templates),
                ("keys", counts.keys),
                ("blobs", counts.blobs),
            ]),
            pending_nodes: status.pending_nodes,
            down_nodes: status.down_nodes,
            pending_bucket: record.pending_bucket,
            out_of_reach: OutOfReach {
                retained_heaps: retained.heaps,
                holders: holders.collect(),
                holder_count: retained.holder_count,
                shared_blobs: counts.shared_blobs,
                removed_nodes: record.removed_nodes,
                former_nodes: record.former_nodes,
                bucket_is_versioned: record.bucket_is_versioned,
                external: &EXTERNAL,
            },
            warning: (record.id == 0).then_some(ARCHIVE_WARNING),
        }
    }

    pub(super) fn is_retained_by_bucket(&self) -> bool {
        self.out_of_reach.bucket_is_versioned
    }

    pub(super) fn is_done(&self) -> bool {
        self.phase == ErasurePhase::Done
    }

    pub(super) fn awaits_only_down_nodes(&self) -> bool {
        self.phase == ErasurePhase::Cleaning
            && !self.pending_bucket
            && self.pending_nodes == self.down_nodes
    }

    /// Adds the names that the cluster does not store, from the reply that started the erasure.
    pub(super) fn take_names_from(&mut self, started: Self) {
        self.session = started.session;
        if self.out_of_reach.holder_count == started.out_of_reach.holder_count {
            self.out_of_reach.holders = started.out_of_reach.holders;
        }
    }

    fn target(&self) -> String {
        if self.kind == "owner" {
            return format!("owner {}", self.owner);
        }
        let name = self.session.as_deref().or(self.task.as_deref());
        describe(self.kind, name.unwrap_or_default(), &self.owner)
    }

    fn waiting_for(&self) -> String {
        let nodes = self.pending_nodes.iter().map(|name| {
            if self.down_nodes.contains(name) {
                format!("{name} (down)")
            } else {
                name.clone()
            }
        });
        let bucket = self.pending_bucket.then(|| "the bucket, if any".to_owned());
        nodes.chain(bucket).collect::<Vec<_>>().join(", ")
    }

    /// The target and the progress, in one line.
    pub fn summary(&self) -> String {
        let target = self.target();
        match self.id {
            None => format!("would erase {target}"),
            Some(id) if self.is_done() => format!("erasure {id} ({target}) is done"),
            Some(id) => format!(
                "erasure {id} ({target}) is {}; not clean yet: {}",
                phase_name(self.phase),
                self.waiting_for()
            ),
        }
    }

    /// Whether the cluster's state has nothing of the target.
    pub(super) fn is_empty(&self) -> bool {
        self.erased.values().all(|count| *count == 0) && self.out_of_reach.retained_heaps == 0
    }

    pub(super) fn text(&self) -> String {
        let mut lines = vec![self.summary()];
        let found = self.erased.iter().filter(|(_, count)| **count > 0);
        lines.extend(found.map(|(name, count)| format!("  {name}: {count}")));
        let is_found = match self.kind {
            "session" => self.erased["sessions"] > 0,
            "task" => self.erased["tasks"] > 0,
            _ => lines.len() > 1,
        };
        if !is_found {
            lines.push(format!("  the cluster has no such {}: unless it was deleted earlier, check the name and the owner", self.kind));
        }
        for name in &self.down_nodes {
            lines.push(format!(
                "{name} is down, and cleans its disk when it returns"
            ));
        }
        lines.push("out of reach:".to_owned());
        lines.extend(
            self.out_of_reach
                .lines()
                .iter()
                .map(|line| format!("  {line}")),
        );
        lines.extend(self.warning.map(|warning| format!("warning: {warning}")));
        lines.join("\n")
    }
}

impl OutOfReach {
    fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.retained_heaps > 0 {
            lines.push(format!(
                "heaps that remain, with their code, values and files: {}",
                self.retained_heaps
            ));
        }
        for holder in &self.holders {
            lines.push(format!(
                "  needed by {}",
                describe(&holder.kind, &holder.name, &holder.owner)
            ));
        }
        let unlisted = self.holder_count.saturating_sub(self.holders.len() as u64);
        if unlisted > 0 {
            lines.push(format!("  and by {unlisted} more"));
        }
        if self.shared_blobs > 0 {
            lines.push(format!(
                "blobs that other data shares: {}",
                self.shared_blobs
            ));
        }
        if self.bucket_is_versioned {
            lines.push(
                "this bucket has versioning, and retains the erased data as old versions"
                    .to_owned(),
            );
        }
        for name in &self.removed_nodes {
            lines.push(format!(
                "the disk of {name}, which left the cluster before it was clean"
            ));
        }
        if self.former_nodes > 0 {
            lines.push(format!("disks of former members: {}", self.former_nodes));
        }
        lines.extend(self.external.iter().map(|copies| (*copies).to_owned()));
        lines
    }
}

impl ErasureList {
    pub fn table(&self) -> String {
        let row = |report: &ErasureReport| {
            vec![
                report.id.unwrap_or_default().to_string(),
                report.target(),
                report.started_at.clone().unwrap_or_default(),
                phase_name(report.phase).to_owned(),
                report.waiting_for(),
            ]
        };
        let rows: Vec<_> = self.erasures.iter().map(row).collect();
        columns(
            &["ID", "TARGET", "STARTED", "PHASE", "NOT CLEAN YET"],
            &rows,
        )
    }
}
