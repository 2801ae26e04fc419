//! Warns when a new session copies a package's random state, and will therefore repeat the ids of its source.

use std::time::Duration;

use base::erased::boxed;
use serde::Deserialize;

use super::{HeapId, Sessions};

const PACKAGES_MAX: usize = 16;
const NAME_BYTES_MAX: usize = 64;
/// A fork does not need the reply's blob, so it does not wait long for an unreachable one.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// The part of a stored reply that describes the heap.
#[derive(Deserialize)]
struct HeapFacts {
    #[serde(default)]
    random_state_packages: Vec<String>,
}

/// Limits a list that comes from a worker or an import.
pub fn bounded_package_names(names: &[String]) -> Vec<String> {
    let short_names = names.iter().filter(|name| name.len() <= NAME_BYTES_MAX);
    short_names.take(PACKAGES_MAX).cloned().collect()
}

impl Sessions {
    #[boxed]
    pub(super) async fn fork_warning(&self, heap: Option<HeapId>) -> Option<String> {
        let reply = tokio::time::timeout(READ_TIMEOUT, self.reply_of(heap?))
            .await
            .ok()?
            .ok()?;
        let facts: HeapFacts = serde_json::from_slice(&reply).ok()?;
        let packages = bounded_package_names(&facts.random_state_packages);
        (!packages.is_empty()).then(|| {
            format!(
                "this session has copied the random state of {}, so it can generate the same ids as its source and as \
                 other forks; use crypto.randomUUID() for ids that must be unique",
                packages.join(", ")
            )
        })
    }
}
