//! Fetches and renders what still depends on an engine.

use std::time::Duration;

use cluster::peers::PeerChannel;
use cluster::proto::admin_client::AdminClient;
use cluster::proto::{EngineDependents, EngineUsageRequest};
use serde::Serialize;

use super::engine_move::Moving;

/// Time limit for one node's answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of dependents of each kind in human-readable output.
const PRINTED_MAX: usize = 10;

/// Everything that can still run code in an engine, apart from unreferenced heaps.
#[derive(Serialize)]
pub struct EngineUsage {
    pub sessions: Dependents,
    tags: Dependents,
    templates: Dependents,
    pub tasks: Dependents,
    /// `status` reports this beside the dependents.
    #[serde(skip)]
    pub moving: Option<Moving>,
}

/// The dependents of one kind. `listed` has the first of them.
#[derive(Serialize)]
pub struct Dependents {
    pub count: u64,
    listed: Vec<Dependent>,
}

#[derive(Serialize)]
struct Dependent {
    owner: String,
    name: String,
    reason: String,
}

impl EngineUsage {
    /// Asks one node after another. A node without a leader cannot answer.
    pub async fn fetch(channels: impl Iterator<Item = PeerChannel>, engine: &str) -> Option<Self> {
        Self::fetch_within(channels, engine, TIMEOUT).await
    }

    /// Like [`Self::fetch`], with a time limit for each node.
    pub async fn fetch_within(
        channels: impl Iterator<Item = PeerChannel>,
        engine: &str,
        timeout: Duration,
    ) -> Option<Self> {
        for channel in channels {
            let request = EngineUsageRequest {
                engine: engine.to_owned(),
            };
            let mut client = AdminClient::new(channel);
            if let Ok(Ok(reply)) = tokio::time::timeout(timeout, client.engine_usage(request)).await
            {
                let reply = reply.into_inner();
                return Some(Self {
                    sessions: reply.sessions?.into(),
                    tags: reply.tags?.into(),
                    templates: reply.templates?.into(),
                    tasks: reply.tasks?.into(),
                    moving: reply.moving.map(Moving::from),
                });
            }
        }
        None
    }

    /// A line with the counts, followed by one for each of the first dependents.
    pub fn lines(&self) -> Vec<String> {
        let kinds = [
            ("session", &self.sessions),
            ("tagged heap", &self.tags),
            ("template", &self.templates),
            ("unfinished task", &self.tasks),
        ];
        let counts = kinds.map(|(kind, dependents)| format!("{kind}s: {}", dependents.count));
        let details = kinds
            .iter()
            .flat_map(|(kind, dependents)| dependents.lines(kind));
        std::iter::once(counts.join(", ")).chain(details).collect()
    }
}

impl Dependents {
    /// One line for each of the first dependents. `kind` is a singular noun.
    fn lines(&self, kind: &str) -> Vec<String> {
        let printed = self.listed.iter().take(PRINTED_MAX);
        let mut lines: Vec<_> = printed
            .map(
                |Dependent {
                     owner,
                     name,
                     reason,
                 }| format!("{kind} {name:?} of {owner}: {reason}"),
            )
            .collect();
        let omitted = self.count.saturating_sub(lines.len() as u64);
        if omitted > 0 {
            let listed = self.listed.len();
            lines.push(format!(
                "and {omitted} more; `--output json` lists {listed} {kind}s"
            ));
        }
        lines
    }
}

impl From<EngineDependents> for Dependents {
    fn from(dependents: EngineDependents) -> Self {
        let listed = dependents.listed.into_iter().map(|dependent| Dependent {
            owner: dependent.owner,
            name: dependent.name,
            reason: dependent.reason,
        });
        Self {
            count: dependents.count,
            listed: listed.collect(),
        }
    }
}
