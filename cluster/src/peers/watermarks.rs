//! Log watermarks, which detect a data directory that was replaced by an old copy.
//!
//! A directory restored from a machine snapshot or a backup lacks entries that other nodes rely on, and its node could
//! help to lose them permanently. The copy is internally consistent, so the node cannot detect this alone. Every node
//! therefore tracks a watermark per node: the highest committed index that it had on disk. Only committed entries
//! count, because they are never truncated. Members send the recipient's watermark with every call, and a node that has
//! just started acts on no message from a peer before it has compared that watermark with its own log.
//!
//! A node that was down while the log grew has outdated watermarks, so an old copy goes undetected if only such nodes
//! are up. The nodes that have the missing entries detect the loss when they return (`raft/leader_checks.rs`).

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};

use base::ids::ClusterId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// The extent of this node's own log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogExtent {
    /// The log ends at this index, and the node has not committed a new entry since it started.
    AsItWas(u64),
    /// This incarnation has committed new entries, so the startup check no longer applies.
    Grown,
}

/// Proof that a node's directory is an old copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OldCopyProof {
    /// The peer that reported a watermark beyond the end of the log.
    pub witness: u64,
    /// The watermark that the peer reported.
    pub had: u64,
    /// The last index in this node's log.
    pub has: u64,
}

/// The log watermarks of all nodes. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LogWatermarks(Arc<Inner>);

struct Inner {
    path: PathBuf,
    known: RwLock<BTreeMap<u64, u64>>,
    saved: Mutex<BTreeMap<u64, u64>>,
    own: OnceLock<Box<dyn Fn() -> Option<LogExtent> + Send + Sync>>,
    /// Set once this node no longer needs to compare its log with the peers' watermarks.
    settled: AtomicBool,
    older: watch::Sender<Option<OldCopyProof>>,
}

/// The contents of `seen.json`. A file that is missing, torn or from another cluster only weakens the detection.
#[derive(Serialize, Deserialize)]
struct File {
    cluster_id: ClusterId,
    /// The watermarks by node id.
    nodes: BTreeMap<u64, u64>,
}

impl LogWatermarks {
    /// Loads the watermarks from a data directory.
    pub fn open(directory: &Path, cluster_id: Option<ClusterId>) -> Self {
        let path = directory.join("seen.json");
        let file = fs::read(&path)
            .ok()
            .and_then(|text| serde_json::from_slice::<File>(&text).ok())
            .filter(|file| Some(file.cluster_id) == cluster_id);
        let known = file.map(|file| file.nodes).unwrap_or_default();
        Self::new(path, known)
    }

    /// Creates an empty set, for a process without a data directory.
    pub fn empty() -> Self {
        Self::new(PathBuf::new(), BTreeMap::new())
    }

    fn new(path: PathBuf, known: BTreeMap<u64, u64>) -> Self {
        Self(Arc::new(Inner {
            path,
            saved: Mutex::new(known.clone()),
            known: RwLock::new(known),
            own: OnceLock::new(),
            settled: AtomicBool::new(false),
            older: watch::Sender::new(None),
        }))
    }

    /// Sets the callback that reports the extent of this node's log, or `None` if the log cannot be read any more.
    pub fn compare_with(&self, own: impl Fn() -> Option<LogExtent> + Send + Sync + 'static) {
        // This is called only once.
        let _ = self.0.own.set(Box::new(own));
    }

    /// Records that `node` has all committed entries up to `index` on disk.
    pub fn note(&self, node: u64, index: u64) {
        let grows = |known: &BTreeMap<u64, u64>| known.get(&node).is_none_or(|it| *it < index);
        let is_news = grows(&self.0.known.read().unwrap_or_else(PoisonError::into_inner));
        if is_news && index > 0 {
            let mut known = self.0.known.write().unwrap_or_else(PoisonError::into_inner);
            if grows(&known) {
                known.insert(node, index);
            }
        }
    }

    /// Drops the watermark of a node that was removed.
    pub fn forget(&self, node: u64) {
        let mut known = self.0.known.write().unwrap_or_else(PoisonError::into_inner);
        known.remove(&node);
    }

    /// The watermark of a node, or 0 if it is unknown.
    pub fn of(&self, node: u64) -> u64 {
        let known = self.0.known.read().unwrap_or_else(PoisonError::into_inner);
        known.get(&node).copied().unwrap_or_default()
    }

    /// The watermarks of all nodes.
    pub fn all(&self) -> BTreeMap<u64, u64> {
        let known = self.0.known.read().unwrap_or_else(PoisonError::into_inner);
        known.clone()
    }

    /// Writes the watermarks to disk if they have changed. Blocks.
    pub fn save(&self, cluster_id: ClusterId) {
        let nodes = self.all();
        let mut saved = self.0.saved.lock().unwrap_or_else(PoisonError::into_inner);
        if *saved == nodes {
            return;
        }
        let file = File { cluster_id, nodes };
        let text = serde_json::to_vec(&file).expect("the watermarks serialize to JSON");
        let fresh = self.0.path.with_extension("json.new");
        // Not synced: losing the last update in a power failure is acceptable, and a sync would delay the log's syncs.
        let written = fs::write(&fresh, text).and_then(|()| fs::rename(&fresh, &self.0.path));
        match written {
            Ok(()) => *saved = file.nodes,
            Err(error) => tracing::debug!(%error, "cannot write the log watermarks"),
        }
    }

    /// Whether this node still needs to compare its log with the watermarks that its peers have for it.
    pub fn needs_check(&self) -> bool {
        !self.0.settled.load(Ordering::Relaxed) && self.0.own.get().is_some()
    }

    /// Compares the watermark that `witness` reports with this node's log. Returns the proof if the log is shorter.
    pub fn check_own_log(&self, witness: u64, had: u64) -> Option<OldCopyProof> {
        if !self.needs_check() {
            return None;
        }
        // Read the extent only now: every entry that the peer knows of was on this disk before the peer learned of it.
        match self.0.own.get()?()? {
            LogExtent::Grown => {
                self.0.settled.store(true, Ordering::Relaxed);
                None
            }
            LogExtent::AsItWas(has) if has >= had => None,
            LogExtent::AsItWas(has) => {
                let older = OldCopyProof { witness, had, has };
                self.0.older.send_if_modified(|known| {
                    let first = known.is_none();
                    known.get_or_insert(older);
                    first
                });
                Some(older)
            }
        }
    }

    /// Waits for the proof that this node's directory is an old copy.
    pub async fn wait_old_copy(&self) -> OldCopyProof {
        let mut older = self.0.older.subscribe();
        let found = older.wait_for(Option::is_some).await;
        found
            .expect("the sender lives in self")
            .expect("checked by wait_for")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU64;

    use super::*;

    fn node_with(extent: LogExtent) -> LogWatermarks {
        let seen = LogWatermarks::empty();
        seen.compare_with(move || Some(extent));
        seen
    }

    #[test]
    fn detects_log_shorter_than_watermark() {
        let whole = node_with(LogExtent::AsItWas(100));
        assert_eq!(
            whole.check_own_log(2, 0),
            None,
            "the peer has no watermark for this node"
        );
        assert_eq!(whole.check_own_log(2, 100), None);
        let older = OldCopyProof {
            witness: 3,
            had: 101,
            has: 100,
        };
        assert_eq!(whole.check_own_log(3, 101), Some(older));
        let grown = node_with(LogExtent::Grown);
        assert!(grown.needs_check());
        assert_eq!(grown.check_own_log(3, 101), None);
        assert!(
            !grown.needs_check(),
            "the check ends once the log has grown"
        );
    }

    #[test]
    fn compares_with_current_extent() {
        let seen = LogWatermarks::empty();
        let has = Arc::new(AtomicU64::new(5));
        let own = Arc::clone(&has);
        seen.compare_with(move || Some(LogExtent::AsItWas(own.load(Ordering::Relaxed))));
        has.store(9, Ordering::Relaxed);
        assert_eq!(seen.check_own_log(2, 9), None);
    }

    #[test]
    fn watermarks_persist_per_cluster_and_only_grow() {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let [cluster_id, other] = [(); 2].map(|()| ClusterId::random());
        let open = |cluster_id| LogWatermarks::open(directory.path(), Some(cluster_id));
        let seen = open(cluster_id);
        seen.note(1, 7);
        seen.note(1, 5);
        seen.note(2, 0);
        seen.save(cluster_id);
        assert_eq!(open(cluster_id).all(), BTreeMap::from([(1, 7)]));
        assert!(open(other).all().is_empty());
        fs::write(directory.path().join("seen.json"), "{").expect("write a torn file");
        assert!(open(cluster_id).all().is_empty());
    }
}
