//! `mcp-v8 admin unsafe-recover`: creates a new cluster from one node of a cluster that has lost its majority.

use std::path::Path;

use serde::Serialize;
use stored_data::backup;
use stored_data::backup::Target;

use super::args::{OutputFormat, RecoverArgs};
use super::error::AdminError;
use super::print::print;
use crate::cli::Exit;

#[derive(Serialize)]
struct RecoveryReport<'a> {
    directory: &'a Path,
    old_cluster_id: String,
    cluster_id: String,
    node: u64,
    name: String,
    index: u64,
    state_hash: String,
    blobs: u64,
    missing_blobs: Vec<String>,
    lost_sessions: &'a [String],
    damaged_sessions: &'a [String],
}

impl RecoveryReport<'_> {
    fn text(&self) -> String {
        let mut text = format!(
            "{} is now the data directory of {}, the first node of cluster {}, with the data of cluster {} up to \
             index {}: start a node with it, then let other nodes join",
            self.directory.display(),
            self.name,
            self.cluster_id,
            self.old_cluster_id,
            self.index,
        );
        if !self.missing_blobs.is_empty() {
            text.push_str(&format!(
                "\n\n{} blobs are missing because only other nodes had them; -o json lists them.",
                self.missing_blobs.len()
            ));
        }
        if !self.lost_sessions.is_empty() {
            text.push_str(&format!(
                "\n\n! {} sessions cannot be opened without those blobs: {}\n! Before you use this directory, \
                 recover again with --blobs-from and other nodes' directories or a backup.",
                self.lost_sessions.len(),
                self.lost_sessions.join(", ")
            ));
        }
        if !self.damaged_sessions.is_empty() {
            text.push_str(&format!(
                "\n\n! These sessions open, but lack files or earlier runs, which --blobs-from may supply: {}",
                self.damaged_sessions.join(", ")
            ));
        }
        text
    }
}

/// Creates the new cluster's first data directory, provided that the operator passed the confirmation flag.
pub async fn recover(form: OutputFormat, args: &RecoverArgs) -> Result<Exit, AdminError> {
    let refused = |message: String| AdminError::Refused { message };
    if !args.i_know_that_the_majority_is_lost {
        return Err(refused(
            "this creates a second cluster from one that may still be running, and loses any writes that this node had \
             not received. Use it only if most voters are permanently lost and there is no newer backup; confirm with \
             --i-know-that-the-majority-is-lost"
                .to_owned(),
        ));
    }
    let name = args.node_id.as_deref().map(str::parse).transpose();
    let name = name.map_err(|error: base::ids::MalformedName| refused(error.to_string()))?;
    let target = Target {
        directory: args.new.clone(),
        name,
        address: String::new(),
        pauses_tasks: args.pause_tasks,
    };
    let recovered = backup::recover(&args.old, args.blobs_from.clone(), target).await;
    let recovered = recovered.map_err(|error| refused(error.to_string()))?;
    if recovered.is_log_missing {
        eprintln!(
            "mcp-v8: warning: {} has no log (`raft`). Unless the node stopped cleanly, the new cluster lacks the writes \
             of its last second, although they were acknowledged",
            args.old.display()
        );
    }
    let report = RecoveryReport {
        directory: &args.new,
        old_cluster_id: recovered.old_cluster_id,
        cluster_id: recovered.restored.cluster_id.to_string(),
        node: recovered.restored.node,
        name: recovered.name.to_string(),
        index: recovered.restored.index,
        state_hash: recovered.restored.hash.to_string(),
        blobs: recovered.blobs,
        missing_blobs: recovered.missing.iter().map(ToString::to_string).collect(),
        lost_sessions: &recovered.sessions.lost,
        damaged_sessions: &recovered.sessions.damaged,
    };
    print(form, &report, RecoveryReport::text)?;
    super::tasks::explain_pause(args.pause_tasks, recovered.restored.holds_tasks);
    Ok(match (report.lost_sessions, report.damaged_sessions) {
        ([], []) => Exit::Completed,
        _ => Exit::Failed,
    })
}
