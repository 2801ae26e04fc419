//! Stores, finds and deletes Python templates. A template is also where the cluster stores its distribution.

use std::cmp::Reverse;

use base::erased::boxed;
use cluster::node::Cluster;
use cluster::proto::TemplateRecord;
use common::caller::Caller;
use common::config::PYODIDE_VERSION;
use common::util::hex;
use runs::run::{PYTHON_SETUP_CODE, StoredReply};
use runs::templates::{TemplateOptions, TemplateSource, Templates, is_python_template};
use serde::Deserialize as _;
use sessions::{
    HeapId, PYTHON_TEMPLATE_PREFIX, Sessions, TemplateLayer, python_claims as claims,
    second_template_name,
};
use sha2::{Digest as _, Sha256};
use supervisor::EngineId;

use super::distribution::Distribution;
use super::error::SetupError as Error;
use super::glue_files;

/// The key under which a run records the distribution that it loaded.
const DISTRIBUTION_KEY: &str = r#"python {"operation":"open"}"#;
/// How much of the package list the description repeats.
const LISTED_CHARS_MAX: usize = 200;

/// The Python templates of a cluster.
pub struct TemplateStore {
    pub cluster: Cluster,
    pub sessions: Sessions,
    pub templates: Templates,
}

/// The name does not depend on the sources, so a template stays valid when they move or disappear.
pub fn template_name(engine: EngineId, packages: &[String]) -> String {
    let mut packages = packages.to_vec();
    packages.sort();
    let inputs = format!(
        "{} {PYODIDE_VERSION} {} {PYTHON_SETUP_CODE} {}",
        hex::encode(&engine.0),
        glue_files::id(),
        packages.join(",")
    );
    format!(
        "{PYTHON_TEMPLATE_PREFIX}{:.16}",
        hex::encode(&Sha256::digest(inputs))
    )
}

/// Returns the distribution that a run loaded.
pub fn distribution_in(reply: &StoredReply) -> Option<Distribution> {
    let notes = &reply.inputs.files.as_ref()?.notes;
    Distribution::deserialize(notes.get(DISTRIBUTION_KEY)?).ok()
}

impl TemplateStore {
    pub fn record(&self, name: &str) -> Option<TemplateRecord> {
        self.cluster.state().templates().owned("", name).cloned()
    }

    /// The version that a conditional write of this template expects.
    pub fn version(&self, name: &str) -> u64 {
        self.record(name).map_or(0, |record| record.version)
    }

    /// Returns the template, unless it is missing or `template rebuild` has moved it to another engine.
    pub fn usable(&self, name: &str, engine: EngineId) -> Result<Option<TemplateRecord>, Error> {
        match self.record(name) {
            Some(record) if !is_python_template(&record) => Err(Error::Replaced {
                name: name.to_owned(),
            }),
            record => Ok(record.filter(|record| record.engine_id == engine.0)),
        }
    }

    /// Reads the distribution that a template's run loaded. Its commit refers to all of the distribution's packs.
    #[boxed]
    pub async fn distribution(
        &self,
        record: &TemplateRecord,
    ) -> Result<Option<Distribution>, sessions::Error> {
        let Some(heap) = HeapId::from_bytes(&record.heap_id) else {
            return Ok(None);
        };
        Ok(distribution_in(&self.reply(heap).await?))
    }

    /// Returns the readable distributions of all templates, newest first, and then that of a deleted one.
    #[boxed]
    pub async fn distributions(&self, deleted: Option<TemplateRecord>) -> Vec<Distribution> {
        let mut distributions = Vec::new();
        for record in self.records().into_iter().chain(deleted) {
            match self.distribution(&record).await {
                Ok(distribution) => distributions.extend(distribution),
                Err(error) => {
                    tracing::warn!(template = record.name, %error, "cannot reuse the files of a Python template")
                }
            }
        }
        distributions
    }

    #[boxed]
    pub async fn put(
        &self,
        name: &str,
        replaced_version: u64,
        packages: &[String],
        layer: &TemplateLayer,
    ) -> Result<(), Error> {
        let caller = Caller::anonymous_admin();
        let list = if packages.is_empty() {
            "its standard library".to_owned()
        } else {
            packages.join(", ")
        };
        let options = TemplateOptions {
            shared: Some(true),
            description: Some(format!("Python with {list:.LISTED_CHARS_MAX$}")),
            if_version: Some(replaced_version),
            preload: Some(format!("pyodide@{PYODIDE_VERSION}")),
        };
        let _pin = self.sessions.import_layer(layer).await?;
        let source = TemplateSource::Heap(layer.heap);
        self.templates.put(&caller, name, source, options).await?;
        Ok(())
    }

    /// Deletes the templates that no member claims. Their sessions continue.
    #[boxed]
    pub async fn delete_unclaimed(&self) -> Result<(), Error> {
        claims::delete_orphans(&self.cluster).await?;
        // A node claims a template before it builds it, so the claims must be read last.
        let records = self.records();
        let claims = claims::read_all(&self.cluster).await?;
        // A node that still has to build may need the files of an old template.
        if claims
            .iter()
            .any(|claim| claim.is_live && self.record(&claim.template).is_none())
        {
            return Ok(());
        }
        for record in records {
            let is_used_by = |claim: &claims::Claim| {
                record.name == claim.template
                    || record.name == second_template_name(&claim.template)
            };
            if !claims.iter().any(is_used_by) {
                self.templates
                    .delete(&Caller::anonymous_admin(), &record.name)
                    .await?;
                tracing::info!(
                    template = record.name,
                    "deleted an outdated Python template"
                );
            }
        }
        Ok(())
    }

    /// Waits until any node writes a Python template.
    pub async fn next_build(&self) {
        let mut changes = self.cluster.state().watch_templates();
        let newest_version = || self.records().first().map(|record| record.version);
        let known = newest_version();
        while newest_version() <= known {
            if changes.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    pub async fn reply(&self, heap: HeapId) -> Result<StoredReply, sessions::Error> {
        let (_, _, reply) = self.sessions.run_of(heap).await?;
        StoredReply::of_commit(heap, &reply)
    }

    fn records(&self) -> Vec<TemplateRecord> {
        let index = self.cluster.state().templates();
        let mut records: Vec<_> = index
            .all()
            .filter(|record| is_python_template(record))
            .cloned()
            .collect();
        records.sort_by_key(|record| Reverse(record.version));
        records
    }
}
