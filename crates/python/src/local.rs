//! Sets up Python in a process without sessions: a `--stateless` node, or `exec` without a server.

use std::sync::Arc;

use base::erased::boxed;
use base::jobs::Jobs;
use common::util::backoff::Backoff;
use runs::run::{ExecutionRequest, StoredReply};
use sessions::TemplateLayer;
use supervisor::kernel;

use super::cache::CacheEntry;
use super::error::SetupError as Error;
use super::second_template::SecondTemplate;
use super::setup::{LOADING_STEP, PythonSetup, RETRY_DELAY_MAX, RETRY_DELAY_MIN};
use super::supply::Supply;
use super::template::distribution_in;

/// The second attempt replaces a cached layer that could not be opened.
const BUILD_ATTEMPTS_MAX: usize = 2;

impl PythonSetup {
    /// Sets up Python for a single run, in one attempt. A template is built only if later processes can use it.
    ///
    /// # Errors
    /// A file is unavailable or fails its check, or the packages cannot be resolved.
    #[boxed]
    pub async fn start_standalone(self, request: &ExecutionRequest) -> Result<(), Error> {
        let entry = self.builder.first_entry(self.builder.runs.workers()).await;
        let Some(entry) = entry else {
            return self.publish(Vec::new()).await.map(drop);
        };
        let is_writable = entry.is_writable().await;
        if !is_writable && !entry.exists().await {
            return self.publish(Vec::new()).await.map(drop);
        }
        if let Some(first) = self.set_up_locally().await?
            && request.prefers_second_template()
        {
            let second = SecondTemplate::of_process(&self, first).await;
            let text = if second.is_cached().await {
                LOADING_STEP
            } else {
                "Building the template with SciPy, for later runs too"
            };
            let _step = self.sources.progress.begin(None, text);
            if let Err(error) = second.obtain(!is_writable).await {
                tracing::warn!(%error, "cannot set up the second Python template, so the run imports SciPy itself");
            }
        }
        Ok(())
    }

    /// Sets up Python for a node without sessions.
    pub fn start_stateless(self, jobs: &Jobs) {
        self.set_building(true);
        jobs.spawn("Python set-up", async move {
            let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
            let second = loop {
                match self.set_up_locally().await {
                    Ok(Some(first)) => break Some(SecondTemplate::of_process(&self, first).await),
                    Ok(None) => break None,
                    Err(error) => {
                        self.set_building(false);
                        self.back_off(error, &mut backoff).await;
                    }
                }
            };
            self.set_building(false);
            tracing::info!(packages = ?self.packages, "Python is ready");
            if let Some(second) = second {
                second.maintain().await;
            }
        });
    }

    fn set_building(&self, is_building: bool) {
        self.builder
            .runs
            .update_local_templates(|templates| templates.is_building = is_building);
    }

    /// Opens the template and returns its layer. If there can be none, it only obtains the distribution.
    #[boxed]
    async fn set_up_locally(&self) -> Result<Option<TemplateLayer>, Error> {
        let _step = self.sources.progress.begin(None, LOADING_STEP);
        let mut attempts = 0;
        let reason = loop {
            if let Err(error) = kernel::check_sessions().await {
                break error.to_string();
            }
            attempts += 1;
            match self.open_first_locally().await {
                Ok(layer) => return Ok(Some(layer)),
                Err(error @ Error::Packages(_)) => return Err(error),
                Err(error) if error.is_damage() && attempts < BUILD_ATTEMPTS_MAX => {}
                Err(error) => break error.to_string(),
            }
        };
        self.publish(Vec::new()).await?;
        tracing::warn!(
            reason,
            "Python has no template, so every run loads the interpreter"
        );
        Ok(None)
    }

    async fn open_first_locally(&self) -> Result<TemplateLayer, Error> {
        let runs = &self.builder.runs;
        let entry = self.builder.first_entry(runs.workers()).await;
        let supply = async {
            let supply = self.publish(Vec::new()).await?;
            self.set_building(true);
            Ok(supply)
        };
        let layer = self
            .builder
            .first_layer(runs.workers(), entry.as_ref(), Box::pin(supply))
            .await?;
        let opened = async {
            let reply = StoredReply::of_commit(layer.heap, &layer.reply)?;
            let distribution = distribution_in(&reply).ok_or_else(|| sessions::Error::Damaged {
                heap: layer.heap,
                reason: "its run did not load Python".into(),
            })?;
            let packs = self.sources.retain_packs(&layer.packs).await?;
            self.provider
                .publish(Supply::of_local_template(distribution, &packs));
            Ok::<Arc<_>, Error>(
                runs.open_local_template(&[&layer], packs, self.builder.state_limits)
                    .await?,
            )
        };
        let template = CacheEntry::discard_if_damaged(entry.as_ref(), opened.await).await?;
        runs.update_local_templates(|templates| templates.first = Some(template));
        Ok(layer)
    }
}
