//! Fetches a blob from other nodes, and tells a lost blob from an unreachable one.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use cluster::node::Cluster;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use storage::BlobId;

use super::remote::{self, RemoteError};
use super::{Error, Voters, is_alive, members};

/// The next source is asked as well if the previous ones have not started to reply within this time.
const HEDGE_DELAY: Duration = Duration::from_millis(500);

/// Whether other nodes may be asked to fetch a blob on this node's behalf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relay {
    Allowed,
    /// The fetch itself serves a relayed request. Requests are relayed at most once.
    Forbidden,
}

/// A node to ask for the blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Source {
    node: u64,
    /// The node should fetch the blob if it has no copy.
    relay: bool,
}

/// Downloads a blob from the first node that offers it.
///
/// # Errors
/// [`Error::Missing`] if every member replied that it has no intact copy, else [`Error::Unreachable`].
pub(super) async fn fetch(cluster: &Cluster, id: BlobId, relay: Relay) -> Result<Bytes, Error> {
    let mut voters = BTreeSet::new();
    Voters::of(cluster).add_to(&mut voters);
    let record = cluster.state().blob(&id.0).await?;
    let mut holders: BTreeSet<u64> = record.iter().flat_map(|it| &it.holders).copied().collect();
    // Records do not list the copies that were fetched later.
    let mut unlisted = if record.is_some() {
        members(cluster)
    } else {
        BTreeSet::new()
    };
    // Any node may have cached a blob of the bucket, or hold one that this node's state does not list yet.
    if record.is_none_or(|record| record.in_bucket) {
        holders.extend(&voters);
    }
    let name_of = |node: &u64| cluster.peers().name_of(*node);
    let names = holders.iter().map(name_of).collect();
    // The copies of a removed member are gone with it.
    let is_peer =
        |node: &u64| cluster.node() != Some(*node) && cluster.peers().find(*node).is_some();
    holders.retain(is_peer);
    unlisted.retain(|node| is_peer(node) && !holders.contains(node));
    voters.retain(|node| relay == Relay::Allowed && is_peer(node));

    let unreachable = cluster.unreachable_voters();
    let is_up = |node| is_alive(cluster, node) && !unreachable.contains(&node);
    let mut sources = sources(&holders, &unlisted, &voters, is_up).into_iter();
    let mut undecided = &holders | &unlisted;
    let mut requests = FuturesUnordered::new();
    loop {
        requests.extend(sources.next().map(|source| async move {
            let opened = remote::open(cluster, source.node, id, source.relay).await;
            (source, opened)
        }));
        let (source, opened) = match tokio::time::timeout(HEDGE_DELAY, requests.next()).await {
            Ok(Some(reply)) => reply,
            Ok(None) => break,
            Err(_) => continue,
        };
        let downloaded = async { remote::download(cluster, source.node, id, opened?).await };
        let error = match downloaded.await {
            Ok(bytes) => return Ok(bytes),
            Err(error) => error,
        };
        if !source.relay && holders.contains(&source.node) {
            let node = name_of(&source.node);
            tracing::warn!(node, %error, blob = %id, "a holder did not return a blob");
        }
        if matches!(error, RemoteError::NoCopy | RemoteError::Different) {
            undecided.remove(&source.node);
        }
    }
    Err(match undecided.is_empty() {
        true => Error::Missing { id, holders: names },
        false => Error::Unreachable {
            id,
            holders: undecided.iter().map(name_of).collect(),
        },
    })
}

/// The order in which nodes are asked: holders and other members that are up, then relays, then nodes that seem to be down.
fn sources(
    holders: &BTreeSet<u64>,
    unlisted: &BTreeSet<u64>,
    relays: &BTreeSet<u64>,
    is_up: impl Fn(u64) -> bool,
) -> Vec<Source> {
    let (up, down): (Vec<u64>, Vec<u64>) = holders
        .iter()
        .chain(unlisted)
        .partition(|node| is_up(**node));
    let direct = |node| Source { node, relay: false };
    let relays = relays.iter().copied().filter(|node| is_up(*node));
    up.into_iter()
        .map(direct)
        .chain(relays.map(|node| Source { node, relay: true }))
        .chain(down.into_iter().map(direct))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holders_that_are_down_are_asked_after_the_relays() {
        let found = sources(&[2, 3].into(), &[1].into(), &[2, 3, 4].into(), |node| {
            node != 2
        });
        let found: Vec<_> = found.iter().map(|it| (it.node, it.relay)).collect();
        assert_eq!(
            found,
            [(3, false), (1, false), (3, true), (4, true), (2, false)]
        );
    }
}
