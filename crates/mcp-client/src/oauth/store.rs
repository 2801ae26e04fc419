//! Reads and writes the encrypted logins in the replicated state.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use base::names::Writer;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{PutServerLogin, Reason, ServerLoginRecord};
use common::util::clock::now_ms;
use tokio_util::sync::CancellationToken;

use super::key::LoginKeys;
use super::login::RefreshState;
use super::{KeyError, OAuthError};

const CLUSTER_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// An older claim counts as abandoned even if its node appears alive, as it may after a restore.
const CLAIM_AGE_MS_MAX: u64 = 300_000;

pub(crate) struct LoginStore {
    pub cluster: Cluster,
    pub key_file: Option<PathBuf>,
}

impl LoginStore {
    pub(super) async fn keys(&self) -> Result<LoginKeys, KeyError> {
        LoginKeys::load(self.key_file.clone(), false).await
    }

    /// Checks that a new login could be stored. Only a single node generates its key, because peers would lack it.
    pub(super) async fn prepare(&self) -> Result<LoginKeys, OAuthError> {
        self.cluster
            .linearizable(Instant::now() + CLUSTER_TIMEOUT)
            .await?;
        let is_single = self.cluster.status().members.len() <= 1;
        Ok(LoginKeys::load(self.key_file.clone(), is_single).await?)
    }

    /// Reads this node's copy, which needs no quorum.
    pub(super) async fn read_local(
        &self,
        server: &str,
    ) -> Result<Option<ServerLoginRecord>, OAuthError> {
        let record = self.cluster.state().server_login(server).await;
        record.map_err(|error| OAuthError::Read {
            reason: error.to_string(),
        })
    }

    pub(super) async fn read_latest(
        &self,
        server: &str,
    ) -> Result<Option<ServerLoginRecord>, OAuthError> {
        self.cluster
            .linearizable(Instant::now() + CLUSTER_TIMEOUT)
            .await?;
        self.read_local(server).await
    }

    /// Stores a login, or deletes it if `ciphertext` is empty. Returns its version, unless another write has won.
    pub(super) async fn write(
        &self,
        server: &str,
        ciphertext: &[u8],
        if_version: Option<u64>,
    ) -> Result<Option<u64>, OAuthError> {
        let command = Kind::PutServerLogin(PutServerLogin {
            server: server.to_owned(),
            ciphertext: ciphertext.to_vec(),
            if_version,
        });
        let deadline = Instant::now() + CLUSTER_TIMEOUT;
        let committed = self
            .cluster
            .propose(command, Writer::default(), deadline)
            .await?;
        if let Some(Outcome::Refused(refused)) = &committed.reply.outcome
            && refused.reason() != Reason::VersionMismatch
        {
            return Err(OAuthError::Refused);
        }
        // An earlier attempt of this write also causes a mismatch. The random nonce identifies the writer.
        let record = self.read_latest(server).await?;
        Ok(record
            .filter(|record| record.ciphertext == ciphertext)
            .map(|record| record.version))
    }

    /// Repeats a conditional write until its outcome is known or the node stops, because giving up loses the login.
    pub(super) async fn replace(
        &self,
        server: &str,
        ciphertext: &[u8],
        version: u64,
        stop: &CancellationToken,
    ) -> Result<Option<u64>, OAuthError> {
        loop {
            match Box::pin(self.write(server, ciphertext, Some(version))).await {
                Err(OAuthError::Read { .. } | OAuthError::Write(_)) if !stop.is_cancelled() => {}
                outcome => return outcome,
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    pub(super) fn new_claim(&self) -> RefreshState {
        RefreshState::Claimed {
            node: self.cluster.node().unwrap_or_default(),
            incarnation: self.cluster.incarnation(),
            since_ms: now_ms(),
        }
    }

    /// Reports a claim whose node has died as lost. That is never stored, so a node that was only paused can finish.
    pub(super) fn effective_state(&self, state: RefreshState) -> RefreshState {
        let RefreshState::Claimed {
            node,
            incarnation,
            since_ms,
        } = state
        else {
            return state;
        };
        let holder = self.cluster.state().known_node(node);
        let is_alive =
            holder.is_some_and(|holder| holder.alive && holder.incarnation == incarnation);
        if is_alive && now_ms().saturating_sub(since_ms) < CLAIM_AGE_MS_MAX {
            state
        } else {
            RefreshState::Lost
        }
    }
}
