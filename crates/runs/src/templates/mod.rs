//! Templates: named heaps that runs, sessions, tasks and agents start from. This module creates, lists and deletes
//! them. `DESIGN.md` describes how they are used.

mod build;
mod error;
mod preload;

use std::sync::Arc;

use base::cluster_settings::TEMPLATE_TEXT_BYTES_MAX;
use base::erased::boxed;
use base::names::Name;
use cluster::node::{Cluster, ProposeError};
use cluster::proto::command::Kind;
use cluster::proto::{DeleteTemplate, PutTemplate, Reason, TemplateRecord};
use cluster::state::TemplateIndex;
use common::audit::AuditNote;
use common::caller::{Caller, Owner, Role, Scope};
use common::util::clock::rfc3339;
use common::util::hex;
use serde::{Deserialize, Serialize};
use sessions::HeapId;
use stored_data::engines::Engines;
use stored_data::proposal::{Proposal, prepare_deletion};
use utoipa::ToSchema;

pub use self::error::Error;
pub use self::preload::start_preload;
use crate::executions::Executions;
use crate::run::ExecutionRequest;

const NAME_BYTES_MAX: usize = 64;

/// A named heap that runs start from.
#[derive(Clone, Debug, Serialize, Deserialize, schemars::JsonSchema, ToSchema)]
pub struct Template {
    /// The name.
    pub name: String,
    /// The owner, unless that is `admin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub belongs_to: Option<String>,
    /// Whether all owners may use the template.
    pub shared: bool,
    /// What the template provides.
    pub description: String,
    /// The heap, as 64 hex digits.
    pub heap: String,
    /// The engine that the template runs in.
    pub engine: String,
    /// Whether that is the engine of the node that answered. If not, a rebuild moves the template there.
    pub engine_current: bool,
    /// The memory that the template adds to an empty heap.
    pub memory_bytes: u64,
    /// Whether the node that answered has a process for the template.
    pub warm: bool,
    /// A number that increases with every write.
    pub version: u64,
    /// The time of the last write (RFC 3339).
    pub changed_at: String,
}

/// Where a template's heap comes from.
pub enum TemplateSource {
    /// A run in an empty heap.
    Code(Box<ExecutionRequest>),
    /// An existing heap.
    Heap(HeapId),
}

/// The attributes to write with a template. Those that are `None` keep their values.
#[derive(Default)]
pub struct TemplateOptions {
    /// Whether all owners may use the template.
    pub shared: Option<bool>,
    /// What the template provides.
    pub description: Option<String>,
    /// Write only if the template has this version; 0 means that it must not exist.
    pub if_version: Option<u64>,
    /// What a node built the heap from: the value of `--preload`, or Pyodide. It is kept only as long as the heap is.
    pub preload: Option<String>,
}

/// The template service. Cheap to clone.
#[derive(Clone)]
pub struct Templates {
    cluster: Cluster,
    executions: Executions,
    engines: Engines,
}

/// Whether a node built this template for Python. No request can set `preload`.
pub fn is_python_template(record: &TemplateRecord) -> bool {
    record.name.starts_with(sessions::PYTHON_TEMPLATE_PREFIX) && !record.preload.is_empty()
}

fn check_name(name: &str) -> Result<(), Error> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_valid = (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(is_plain)
        && !name.starts_with('.');
    is_valid.then_some(()).ok_or(Error::Name)
}

fn not_found(name: &str) -> Error {
    let name = name.to_owned();
    sessions::Error::TemplateNotFound { name }.into()
}

fn require_may_write(caller: &Caller, is_shared: bool) -> Result<(), Error> {
    let is_admin = caller.role == Role::Admin && caller.owner.is_admin();
    (is_admin || !is_shared).then_some(()).ok_or(Error::Shared)
}

impl Templates {
    /// Creates the service.
    pub fn new(cluster: Cluster, executions: Executions, engines: Engines) -> Self {
        Self {
            cluster,
            executions,
            engines,
        }
    }

    /// Lists the templates that the caller can use, by name. An admin sees those of all owners.
    ///
    /// # Errors
    /// Fails if the cluster cannot be read.
    pub async fn list(&self, caller: &Caller) -> Result<Vec<Template>, Error> {
        let index = self.index(caller).await?;
        Ok(self.describe_all(match caller.scope() {
            Scope::All => index.all().collect(),
            Scope::One(owner) => index.usable_by(owner.record()),
        }))
    }

    /// Lists the templates that an owner can use on this node, without asking the leader. Python's templates are left
    /// out, because their names change and requests need not give them.
    pub fn usable_by(&self, owner: &Owner) -> Vec<Template> {
        if !self.executions.has_sessions() {
            return Vec::new();
        }
        let index = self.cluster.state().templates();
        let mut records = index.usable_by(owner.record());
        records.retain(|record| !is_python_template(record));
        self.describe_all(records)
    }

    /// Returns whether any owner has a template other than Python's.
    pub fn are_in_use(&self) -> bool {
        self.cluster
            .state()
            .templates()
            .all()
            .any(|record| !is_python_template(record))
    }

    /// Describes one of the caller's templates, or a shared one.
    ///
    /// # Errors
    /// Fails if there is no such template or the cluster cannot be read.
    pub async fn get(&self, caller: &Caller, name: &str) -> Result<Template, Error> {
        Ok(self.describe(&self.record(caller, name).await?))
    }

    /// Creates or replaces a template.
    ///
    /// # Errors
    /// Fails if the request is invalid, the code fails, a limit is exceeded, or the cluster cannot commit.
    #[boxed]
    pub async fn put(
        &self,
        caller: &Caller,
        name: &str,
        source: TemplateSource,
        options: TemplateOptions,
    ) -> Result<Template, Error> {
        check_name(name)?;
        let description = options.description.as_deref().unwrap_or_default();
        if description.len() > TEMPLATE_TEXT_BYTES_MAX || description.contains(char::is_control) {
            return Err(Error::Description);
        }
        let sessions = self.executions.sessions()?;
        // The code may have side effects, so it does not run if the write would be refused anyway.
        self.replaceable(caller, name, &options).await?;
        let heap = match source {
            TemplateSource::Code(request) => Box::pin(self.build(*request)).await?,
            TemplateSource::Heap(heap) => {
                sessions.require_heap_access(&caller.owner, heap).await?;
                heap
            }
        };
        sessions.refresh().await?;
        let (memory_bytes, bytes_max) = (
            sessions.measure_heap(heap).await?,
            sessions.template_bytes_max(),
        );
        if memory_bytes > bytes_max {
            return Err(Error::TooLarge {
                mb: memory_bytes.div_ceil(1 << 20),
                mb_max: bytes_max >> 20,
            });
        }
        let previous = self.replaceable(caller, name, &options).await?;
        if previous.heap_id != heap.0 {
            let engine_id = sessions.commit_at(heap).await?.engine_id;
            sessions.require_allowed_engine(&engine_id).await?;
        }
        sessions.copy_allowlists(caller, heap, heap).await?;
        let same_heap_preload = (previous.heap_id == heap.0).then_some(previous.preload);
        let put = Kind::PutTemplate(PutTemplate {
            name: caller.name(name).as_stored().to_owned(),
            heap_id: heap.0.to_vec(),
            memory_bytes,
            shared: options.shared.unwrap_or(previous.shared),
            description: options.description.unwrap_or(previous.description),
            preload: options.preload.or(same_heap_preload).unwrap_or_default(),
            if_version: options.if_version,
        });
        Box::pin(self.write(caller, put, sessions::Error::HeapNotFound { heap }.into())).await?;
        // Any other error would say that nothing was written.
        let written = self.get(caller, name).await;
        written.map_err(|_| sessions::Error::from(ProposeError::Unknown).into())
    }

    /// Deletes a template. Runs and sessions that have started from it continue.
    ///
    /// # Errors
    /// Fails if there is no such template, the caller may not change it, or the cluster cannot commit.
    pub async fn delete(&self, caller: &Caller, name: &str) -> Result<(), Error> {
        prepare_deletion(&self.cluster).await;
        let record = self.record(caller, name).await?;
        AuditNote::update_current(|entry| entry.target.shared = Some(record.shared));
        require_may_write(caller, record.shared)?;
        let delete = Kind::DeleteTemplate(DeleteTemplate { name: record.name });
        Box::pin(self.write(caller, delete, not_found(name))).await
    }

    /// Checks the conditions of a write. Returns the record that it would replace, or an empty one.
    async fn replaceable(
        &self,
        caller: &Caller,
        name: &str,
        options: &TemplateOptions,
    ) -> Result<TemplateRecord, Error> {
        let index = self.index(caller).await?;
        let record = index
            .owned(caller.owner.record(), name)
            .cloned()
            .unwrap_or_default();
        AuditNote::update_current(|entry| {
            entry.target.shared = options.shared.or(Some(record.shared))
        });
        require_may_write(caller, record.shared || options.shared == Some(true))?;
        match options.if_version {
            Some(expected) if expected != record.version => Err(Error::Changed {
                version: record.version,
            }),
            _ => Ok(record),
        }
    }

    async fn write(&self, caller: &Caller, kind: Kind, missing: Error) -> Result<(), Error> {
        let proposed = Proposal::by(&self.cluster, kind, caller).send().await;
        let committed = proposed.map_err(sessions::Error::from)?;
        if let Err(refused) = committed.result {
            return Err(match refused.reason() {
                Reason::NotFound => missing,
                Reason::Full => Error::TooMany,
                Reason::Erasing => sessions::Error::from(ProposeError::Erasing).into(),
                Reason::VersionMismatch => Error::Changed {
                    version: refused.actual,
                },
                _ => sessions::Error::Refused {
                    reason: refused.reason,
                }
                .into(),
            });
        }
        self.executions.await_applied(committed.index).await;
        self.executions.await_peers(committed.index).await;
        Ok(())
    }

    async fn index(&self, caller: &Caller) -> Result<Arc<TemplateIndex>, sessions::Error> {
        Ok(Box::pin(self.cluster.linearizable(caller.deadline()))
            .await?
            .templates())
    }

    async fn record(&self, caller: &Caller, name: &str) -> Result<TemplateRecord, Error> {
        check_name(name)?;
        let index = self.index(caller).await?;
        index
            .resolve(caller.owner.record(), name)
            .cloned()
            .ok_or_else(|| not_found(name))
    }

    fn describe_all(&self, records: Vec<&TemplateRecord>) -> Vec<Template> {
        let mut templates: Vec<_> = records.into_iter().map(|it| self.describe(it)).collect();
        templates.sort_by(|one, other| one.name.cmp(&other.name));
        templates
    }

    fn describe(&self, record: &TemplateRecord) -> Template {
        let name = Name::from_stored(&record.name);
        let local = self
            .executions
            .sessions()
            .ok()
            .zip(HeapId::from_bytes(&record.heap_id));
        Template {
            name: name.plain().to_owned(),
            belongs_to: Owner::of_record(name.owner()).non_admin_name(),
            shared: record.shared,
            description: record.description.clone(),
            heap: hex::encode(&record.heap_id),
            engine: hex::encode(&record.engine_id),
            engine_current: record.engine_id == self.engines.own().id().0,
            memory_bytes: record.memory_bytes,
            warm: local.is_some_and(|(sessions, heap)| sessions.is_template_warm(heap)),
            version: record.version,
            changed_at: rfc3339(record.changed_ms),
        }
    }
}
