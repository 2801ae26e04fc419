//! Gives the nodes of a cross-built binary one engine.
//!
//! Each such node captures its own base image, and no two captures are equal. The first node that needs an engine for a
//! session stores its capture, and then *publishes* its id in a cluster setting. The other nodes *adopt* that engine.
//! If two nodes publish at the same moment, both engines are stored, so every session still runs on every node.

use std::time::Instant;

use base::erased::TrackerExt as _;
use cluster::proto::SetSetting;
use cluster::proto::command::Kind;
use common::util::hex;
use supervisor::{EngineId, Workers};

use super::{Engines, Error, WRITE_TIMEOUT};

impl Engines {
    /// Returns whether this node captured its base image itself, so that no other binary contains its engine.
    pub fn is_captured_locally(&self) -> bool {
        self.local().captured_from().is_some()
    }

    fn setting_name(&self) -> Option<String> {
        Some(format!(
            "engine.{}",
            hex::encode(&self.local().captured_from()?)
        ))
    }

    /// Returns the engine that was published for this node's worker, according to the local state.
    pub(super) async fn published(&self) -> Result<Option<EngineId>, Error> {
        let Some(name) = self.setting_name() else {
            return Ok(None);
        };
        let setting = self.0.cluster.state().setting(&name).await?;
        Ok(setting
            .and_then(|it| hex::decode_hash(&it.value))
            .map(EngineId))
    }

    async fn latest_published(&self) -> Result<Option<EngineId>, Error> {
        self.0
            .cluster
            .linearizable(Instant::now() + WRITE_TIMEOUT)
            .await?;
        self.published().await
    }

    /// Registers the engine that this node started with, even if it adopts another one. An import may need it.
    pub(super) async fn register_local(&self) -> Result<(), Error> {
        match self.is_captured_locally() {
            true => self.require_stored(self.local().id()).await,
            false => self.register().await,
        }
    }

    /// Ensures that [`Self::own`] is an engine that the cluster has stored.
    pub(super) async fn adopt_or_publish(&self) -> Result<(), Error> {
        // A separate task, so that callers with short timeouts do not restart the work forever.
        let engines = self.clone();
        let task = self.0.tasks.spawn_boxed(async move {
            let agreeing = Box::pin(engines.agree_on_engine());
            engines.0.stop.run_until_cancelled(agreeing).await
        });
        let agreed = task.await.expect("the task does not panic");
        agreed.unwrap_or(Err(cluster::node::ProposeError::NotMember.into()))
    }

    async fn agree_on_engine(&self) -> Result<(), Error> {
        let local = self.local().id();
        if self.latest_published().await?.is_none() {
            self.require_stored(local).await?;
        }
        // Another node may have published while this one was storing.
        match self.latest_published().await? {
            Some(id) if id == local => return Ok(()),
            Some(id) => match self.adopt(id).await {
                Err(Error::Blobs(error)) if error.is_loss() => {
                    tracing::warn!(engine = %id, %error, "the cluster has lost its engine; replacing it");
                    self.require_stored(local).await?;
                }
                adopted => return adopted,
            },
            None => {}
        }
        let name = self
            .setting_name()
            .expect("the engine was captured locally");
        let value = hex::encode(&local.0);
        self.write(Kind::SetSetting(SetSetting { name, value }))
            .await
    }

    async fn adopt(&self, id: EngineId) -> Result<(), Error> {
        let adopted = self.0.adopted.get_or_try_init(|| async {
            let record = self.0.cluster.state().engine(&id.0).await?;
            let workers = Workers::start(self.load(id, record).await?, self.0.options).await?;
            workers.jobs().report_to(self.0.cluster.jobs());
            self.0.cluster.set_adopted_engine(id.0.to_vec());
            tracing::info!(engine = %id, "adopted the cluster's engine for this binary");
            Ok(workers)
        });
        adopted.await.map(drop)
    }
}
