//! The object keys of the archive.

use common::util::hex;
use storage::Object;

/// The prefix of all of a cluster's objects.
pub fn folder(cluster_id: &str) -> String {
    format!("archive/{cluster_id}/")
}

/// The key of the state snapshot at log index `index`.
pub fn state(cluster_id: &str, index: u64) -> String {
    format!("{}state-{index:020}", folder(cluster_id))
}

/// The key of the log entries from `first` to `last`, inclusive.
pub fn log(cluster_id: &str, first: u64, last: u64) -> String {
    format!("{}log-{first:020}-{last:020}", folder(cluster_id))
}

/// The key of the marker whose age shows when another cluster superseded this one.
pub fn superseded_marker(cluster_id: &str) -> String {
    format!("{}left", folder(cluster_id))
}

/// The archive from which a cluster was restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    pub cluster_id: String,
    /// The index of the last entry that was restored.
    pub index: u64,
}

impl Origin {
    /// The key of the empty object that records this as the origin of `cluster_id`. A listing is enough to read it.
    pub fn key(&self, cluster_id: &str) -> String {
        let folder = folder(cluster_id);
        format!("{folder}from-{}-{:020}", self.cluster_id, self.index)
    }

    /// Returns `None` for any key that [`Self::key`] does not generate.
    pub fn parse(key: &str) -> Option<Self> {
        let (cluster_id, name) = split(key)?;
        let (origin_id, index) = name.strip_prefix("from-")?.split_once('-')?;
        let origin = Self {
            cluster_id: hex::decode::<16>(origin_id).map(|_| origin_id.to_owned())?,
            index: index.parse().ok()?,
        };
        (origin.key(cluster_id) == key).then_some(origin)
    }
}

/// Splits a key in a cluster's folder into the cluster's id and the rest.
pub fn split(key: &str) -> Option<(&str, &str)> {
    let (cluster_id, name) = key.strip_prefix("archive/")?.split_once('/')?;
    hex::decode::<16>(cluster_id).map(|_| (cluster_id, name))
}

/// The key of the object with which a follower checks that it can write. Servers throttle the writes of a shared key.
pub fn probe(cluster_id: &str, node: u64) -> String {
    format!("{}probe-{node}", folder(cluster_id))
}

/// Whether some cluster's archiver wrote this key. Anything else under `archive/` belongs to another user of the bucket.
pub fn is_archive_object(key: &str) -> bool {
    let Some((cluster_id, name)) = split(key) else {
        return false;
    };
    let index = name
        .strip_prefix("state-")
        .and_then(|index| index.parse().ok());
    let indexes = name.strip_prefix("log-").and_then(range);
    let node = name
        .strip_prefix("probe-")
        .and_then(|node| node.parse().ok());
    matches!(name, "left" | "probe")
        || Origin::parse(key).is_some()
        || node.is_some_and(|node| key == probe(cluster_id, node))
        || index.is_some_and(|index| key == state(cluster_id, index))
        || indexes.is_some_and(|(first, last)| key == log(cluster_id, first, last))
}

/// The contents of one cluster's archive.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ArchiveListing {
    /// The index and key of the newest snapshot.
    pub state: Option<(u64, String)>,
    /// The log objects that continue from the snapshot without gaps, as (first index, last index, key).
    pub pieces: Vec<(u64, u64, String)>,
    /// The first gap that is followed by later entries, as (first index, last index).
    pub hole: Option<(u64, u64)>,
    /// The highest index in any snapshot or log object, even if it cannot be restored.
    pub last_index: Option<u64>,
    /// Total size of `pieces`, in bytes.
    pub log_bytes: u64,
    /// Keys of the objects that the newest snapshot makes obsolete.
    pub needless: Vec<String>,
}

impl ArchiveListing {
    /// Classifies the listed objects of one cluster.
    pub fn of(objects: Vec<Object>) -> Self {
        let mut kept = Self::default();
        let mut chunks = Vec::new();
        for object in objects
            .into_iter()
            .filter(|object| is_archive_object(&object.key))
        {
            let Some((_, name)) = object.key.rsplit_once('/') else {
                continue;
            };
            if let Some(index) = name.strip_prefix("state-").and_then(|it| it.parse().ok()) {
                kept.last_index = kept.last_index.max(Some(index));
                let newest = kept.state.as_ref().is_none_or(|(known, _)| *known < index);
                let other = if newest {
                    kept.state.replace((index, object.key)).map(|(_, key)| key)
                } else {
                    Some(object.key)
                };
                kept.needless.extend(other);
            } else if let Some((first, last)) = name.strip_prefix("log-").and_then(range) {
                kept.last_index = kept.last_index.max(Some(last));
                chunks.push((first, last, object));
            }
        }
        chunks.sort_by_key(|(first, last, _)| (*first, *last));
        let mut end = kept.state.as_ref().map_or(0, |(index, _)| *index);
        for (first, last, object) in chunks {
            if kept.state.is_some() && last <= end {
                kept.needless.push(object.key);
            } else if first <= end + 1 {
                end = last;
                kept.log_bytes += object.bytes;
                kept.pieces.push((first, last, object.key));
            } else if kept.state.is_some() && kept.hole.is_none() {
                kept.hole = Some((end + 1, first - 1));
            }
        }
        kept
    }

    /// Index of the last entry that can be restored.
    pub fn end(&self) -> Option<u64> {
        let (index, _) = self.state.as_ref()?;
        Some(self.pieces.last().map_or(*index, |(_, last, _)| *last))
    }
}

fn range(text: &str) -> Option<(u64, u64)> {
    let (first, last) = text.split_once('-')?;
    Some((first.parse().ok()?, last.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const CLUSTER: &str = "0123456789abcdef0123456789abcdef";

    fn objects(keys: &[String]) -> Vec<Object> {
        let object = |key: &String| Object {
            key: key.clone(),
            bytes: 10,
            age: Duration::ZERO,
            sha256: None,
            is_cold: false,
        };
        keys.iter().map(object).collect()
    }

    #[test]
    fn uses_newest_snapshot_and_contiguous_log() {
        assert_eq!(ArchiveListing::of(Vec::new()).end(), None);
        let keys = [
            log(CLUSTER, 1, 9),
            state(CLUSTER, 9),
            state(CLUSTER, 20),
            log(CLUSTER, 10, 22),
            log(CLUSTER, 21, 21),
            log(CLUSTER, 23, 23),
            log(CLUSTER, 25, 30),
            folder(CLUSTER) + "state-99",
        ];
        let kept = ArchiveListing::of(objects(&keys));
        assert_eq!(kept.state, Some((20, keys[2].clone())));
        let ranges: Vec<_> = kept.pieces.iter().map(|chunk| (chunk.0, chunk.1)).collect();
        assert_eq!(ranges, [(10, 22), (23, 23)], "entry 24 is missing");
        assert_eq!(kept.end(), Some(23));
        assert_eq!(kept.hole, Some((24, 24)));
        assert_eq!(kept.last_index, Some(30));
        assert_eq!(kept.log_bytes, 20);
        let needless = [&keys[1], &keys[0], &keys[4]];
        assert!(kept.needless.iter().eq(needless), "{:?}", kept.needless);
    }
}
