//! Checks that no cluster exists yet before one is restored.

use std::time::Duration;

use base::cluster_settings::Peer;
use base::credentials::Credentials;
use base::erased::boxed;
use base::ids::NodeName;

use crate::membership::identify_all;
use crate::peers::{Identity, Peers};
use crate::proto::IdentifyRequest;

/// Delay between two rounds of polling the peers.
const POLL_PERIOD: Duration = Duration::from_millis(500);

/// Polls the configured peers until a majority, including this node, is known to be empty, and then returns true. In
/// that case no majority of the old cluster can have survived with its acknowledged writes. Returns false as soon as a
/// peer belongs to a cluster, which this node may join instead.
#[boxed]
pub async fn majority_is_empty(name: &NodeName, peers: &[Peer], credentials: &Credentials) -> bool {
    let way = Peers::new(credentials.clone(), Identity::new(name.clone()));
    let others = peers.iter().filter(|peer| peer.name != *name);
    let addresses: Vec<_> = others.map(|peer| peer.address.clone()).collect();
    let request = IdentifyRequest {
        name: name.to_string(),
        ..IdentifyRequest::default()
    };
    let mut last_logged = None;
    loop {
        let answers = identify_all(&way, &addresses, &request).await;
        let found: Vec<_> = answers.iter().flatten().collect();
        if found.iter().any(|other| other.cluster_id.is_some()) {
            return false;
        }
        if found.len() + 1 > peers.len() / 2 {
            return true;
        }
        let absent: Vec<_> = addresses
            .iter()
            .zip(&answers)
            .filter_map(|(address, answer)| {
                Some((address.clone(), answer.as_ref().err().copied()?))
            })
            .collect();
        if last_logged.as_ref() != Some(&absent) {
            tracing::info!(
                ?absent,
                "waiting for a majority of --peers to confirm that their data directories are also empty"
            );
            last_logged = Some(absent);
        }
        tokio::time::sleep(POLL_PERIOD).await;
    }
}
