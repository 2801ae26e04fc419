//! Creates the default template from `--preload` when the node starts.

use std::time::Duration;

use base::jobs::Jobs;
use common::caller::Caller;
use common::util::backoff::Backoff;
use serde_json::Value;
use sessions::DEFAULT_TEMPLATE;

use super::{Error, TemplateOptions, TemplateSource, Templates};
use crate::readiness::Readiness;

const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);
/// How much of the package list the description repeats.
const LISTED_CHARS_MAX: usize = 200;

/// Starts the job that creates the default template, if the node has packages to preload. Until it succeeds, runs import
/// the packages themselves.
pub fn start_preload(jobs: &Jobs, templates: Templates, ready: Readiness, packages: Vec<String>) {
    if packages.is_empty() {
        return;
    }
    jobs.spawn("preload", async move {
        ready.ok().await;
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        while let Err(error) = Box::pin(templates.preload(&packages)).await {
            let delay = backoff.next_delay();
            // Nodes that start together race to create the template.
            if !matches!(error, Error::Changed { .. }) {
                tracing::warn!(%error, retry_secs = delay.as_secs_f64().ceil() as u64, "cannot preload packages");
            }
            tokio::time::sleep(delay).await;
        }
    });
}

/// Imports an entry of `--preload`, and then its specifier as code writes it, so that runs find that resolved too.
fn import_statements(entry: &str) -> String {
    let bare = match entry.rsplit_once('@') {
        Some((name, range)) if !name.is_empty() => {
            format!("{name}{}", range.find('/').map_or("", |at| &range[at..]))
        }
        _ => entry.to_owned(),
    };
    format!(
        "import {}; import {};",
        Value::from(format!("npm:{entry}")),
        Value::from(bare)
    )
}

impl Templates {
    async fn preload(&self, packages: &[String]) -> Result<(), Error> {
        let (caller, list) = (Caller::anonymous_admin(), packages.join(","));
        let engine = self.executions.sessions()?.current_engine().await?;
        let index = self.index(&caller).await?;
        let version = match index.owned("", DEFAULT_TEMPLATE) {
            None => 0,
            Some(it) if it.preload.is_empty() => {
                tracing::warn!(
                    "ignoring --preload, because an admin has created the template `default`; delete it and restart"
                );
                return Ok(());
            }
            Some(it) if it.preload == list && it.engine_id == engine.0 => return Ok(()),
            Some(it) => it.version,
        };
        let imports: Vec<_> = packages.iter().map(|it| import_statements(it)).collect();
        let heap = Box::pin(self.build_imports(&caller, imports.join("\n"))).await?;
        let options = TemplateOptions {
            shared: Some(true),
            description: Some(format!(
                "Preloaded, import as usual: {list:.LISTED_CHARS_MAX$}"
            )),
            if_version: Some(version),
            preload: Some(list),
        };
        Box::pin(self.put(
            &caller,
            DEFAULT_TEMPLATE,
            TemplateSource::Heap(heap),
            options,
        ))
        .await?;
        tracing::info!(?packages, "created the default template");
        Ok(())
    }
}
