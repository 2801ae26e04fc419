//! Reads and writes tags, and checks that they are linearizable.
//!
//! Each write has a unique value, and a tag's version is the log index of its write. The versions therefore give the
//! only possible order of the writes, and the check needs no search.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use base::names::Name;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{PutTag, Reason};

use super::{Client, WriteResult, unique_number, write};
use crate::rare_paths::RarePath;
use crate::trace;

const TAGS: [&str; 2] = ["a", "b"];

/// An operation that has revealed a tag's version.
#[derive(Clone, Copy, Debug)]
struct Observation {
    began_ms: u64,
    ended_ms: u64,
    version: u64,
    /// Whether the operation itself created the version.
    is_write: bool,
}

struct Write {
    if_version: Option<u64>,
    is_unknown: bool,
    is_rejected: bool,
    version: Option<u64>,
}

/// All that is known about one tag.
#[derive(Default)]
struct History {
    observations: Vec<Observation>,
    /// By value.
    writes: BTreeMap<u64, Write>,
    /// By version.
    values: BTreeMap<u64, u64>,
}

thread_local! {
    static HISTORIES: RefCell<[History; TAGS.len()]> = RefCell::default();
}

impl History {
    /// An operation must not see an older version than one that had ended before it began.
    fn observe(&mut self, new: Observation) -> Result<(), String> {
        for old in &self.observations {
            for (first, second) in [(old, &new), (&new, old)] {
                let version_min = first.version + u64::from(second.is_write);
                if first.ended_ms < second.began_ms && second.version < version_min {
                    return Err(format!("{second:?} follows {first:?}"));
                }
            }
        }
        self.observations.push(new);
        Ok(())
    }

    /// A write takes effect at most once, never after its rejection, and directly after the version that it required.
    fn bind(&mut self, version: u64, value: u64) -> Result<(), String> {
        let write = self
            .writes
            .get_mut(&value)
            .filter(|write| !write.is_rejected);
        let write = write.ok_or_else(|| {
            format!("version {version} has value {value}, which was never written")
        })?;
        if write.is_unknown {
            trace::reach(RarePath::UnknownWriteTookEffect);
        }
        let first_version = *write.version.get_or_insert(version);
        if first_version != version {
            return Err(format!(
                "value {value} was written twice, as versions {first_version} and {version}"
            ));
        }
        let first_value = *self.values.entry(version).or_insert(value);
        if first_value != value {
            return Err(format!(
                "version {version} has the values {first_value} and {value}"
            ));
        }
        let mut previous = 0;
        for (&version, value) in &self.values {
            if let Some(required) = self.writes[value]
                .if_version
                .filter(|required| *required < previous)
            {
                return Err(format!(
                    "version {version} required version {required}, but replaced {previous}"
                ));
            }
            previous = version;
        }
        Ok(())
    }

    fn reject(&mut self, value: u64) -> Result<(), String> {
        let write = self.writes.get_mut(&value).expect("the write was recorded");
        write.is_rejected = true;
        match write.version {
            Some(version) => Err(format!(
                "the write of value {value} was rejected, but is version {version}"
            )),
            None => Ok(()),
        }
    }
}

fn check(tag: usize, update: impl FnOnce(&mut History) -> Result<(), String>) {
    if let Err(details) = HISTORIES.with_borrow_mut(|histories| update(&mut histories[tag])) {
        trace::violate(
            "linearizable tags",
            format_args!("tag {}: {details}", TAGS[tag]),
        );
    }
}

fn observation(began_ms: u64, version: u64, is_write: bool) -> Observation {
    Observation {
        began_ms,
        ended_ms: trace::now_ms(),
        version,
        is_write,
    }
}

/// Reads all tags, and returns whether that succeeded.
pub async fn read_all(cluster: &Cluster, timeout: Duration) -> bool {
    let began_ms = trace::now_ms();
    let state = match cluster.linearizable(Instant::now() + timeout).await {
        Ok(state) => state,
        Err(error) => {
            trace::note(format_args!("read tags: {error:?}"));
            return false;
        }
    };
    let mut versions = [0; TAGS.len()];
    for (tag, name) in TAGS.iter().enumerate() {
        let Ok(record) = state.tag(&Name::new("", name)).await else {
            return false;
        };
        versions[tag] = record.as_ref().map_or(0, |record| record.version);
        check(tag, |history| {
            history.observe(observation(began_ms, versions[tag], false))
        });
        if let Some(record) = record {
            let value = serde_json::from_slice(&record.value).expect("a value is a number");
            check(tag, |history| history.bind(record.version, value));
        }
    }
    trace::note(format_args!(
        "read tags since {began_ms} ms: versions {versions:?}"
    ));
    trace::count_operation("tag reads");
    true
}

/// Writes a new value, and returns whether that succeeded.
async fn put(cluster: &Cluster, tag: usize, if_version: Option<u64>, timeout: Duration) -> bool {
    let value = unique_number();
    let pending = Write {
        if_version,
        is_unknown: false,
        is_rejected: false,
        version: None,
    };
    HISTORIES.with_borrow_mut(|histories| histories[tag].writes.insert(value, pending));
    let command = PutTag {
        name: TAGS[tag].to_owned(),
        value: value.to_string().into_bytes(),
        if_version,
        ..PutTag::default()
    };
    let began_ms = trace::now_ms();
    let result = write(cluster, Kind::PutTag(command), timeout).await;
    trace::note(format_args!(
        "put {}={value} if {if_version:?} since {began_ms} ms: {result:?}",
        TAGS[tag]
    ));
    check(tag, |history| match &result {
        WriteResult::Applied(_, Outcome::TagWritten(written)) => {
            trace::count_operation("tag writes");
            history.observe(observation(began_ms, written.version, true))?;
            history.bind(written.version, value)
        }
        WriteResult::Refused(Reason::VersionMismatch, actual)
            if if_version.is_some_and(|required| required != *actual) =>
        {
            trace::reach(RarePath::TagVersionMismatch);
            history.observe(observation(began_ms, *actual, false))?;
            history.reject(value)
        }
        // The second is the answer to a node that has been removed or has restarted.
        WriteResult::NotWritten(_)
        | WriteResult::Refused(Reason::NotFound | Reason::StaleIncarnation, _) => {
            history.reject(value)
        }
        WriteResult::Unknown => {
            history
                .writes
                .entry(value)
                .and_modify(|write| write.is_unknown = true);
            Ok(())
        }
        unexpected => Err(format!("a write got {unexpected:?}")),
    });
    matches!(result, WriteResult::Applied(..))
}

/// Returns whether a write and then a read succeed.
pub async fn write_and_read(cluster: &Cluster, timeout: Duration) -> bool {
    put(cluster, 0, None, timeout).await && read_all(cluster, timeout).await
}

/// A client of its own, so that a node that resumes reads at once, even if it has a write in flight.
pub async fn read_loop(cluster: Cluster, mut client: Client) {
    while client.pause(1).await {
        read_all(&cluster, client.timeout()).await;
    }
}

/// Half of the writes require the version that the node last applied, which may be stale.
pub async fn write_loop(cluster: Cluster, mut client: Client) {
    while client.pause(1).await {
        let tag = client.rng.usize(..TAGS.len());
        let Ok(local) = cluster.state().tag(&Name::new("", TAGS[tag])).await else {
            return;
        };
        let if_version = client
            .rng
            .bool()
            .then(|| local.map_or(0, |record| record.version));
        put(&cluster, tag, if_version, client.timeout()).await;
    }
}
