//! A warm process, and the accounting of its memory.

use std::sync::{Arc, Weak};

use cluster::state::TemplateIndex;
use common::caller::Owner;
use supervisor::session::{RemapUrgency, Session};

use super::idle_index::{IdleGuard, IdleProcess, MappedFile, ProcessKey};
use super::{Chain, WarmPool};
use crate::HeapId;
use crate::restore::mapped::SharedHeapFile;
use crate::usage::UsageGuard;
use crate::zygote_memory::ZygoteMemory;

/// A warm process, and how far its state has moved from the last image.
pub struct WarmProcess {
    /// The heap that this process was restored for, if that was only to inspect it.
    pub inspected_heap: Option<HeapId>,
    /// The process.
    pub session: Session,
    /// The deltas that a restore would have to read.
    pub chain: Chain,
    /// The memory of the template that the state descends from.
    pub template_bytes: u64,
    /// `template_bytes` also holds for the process's later heaps while these are the cluster's templates.
    pub synced_templates: Weak<TemplateIndex>,
    /// The template that this process was kept warm for.
    pub template_heap: Option<HeapId>,
    /// The owner of its last run, or `admin` if it has had none.
    pub owner: Owner,
    /// Declared before `file`, whose address identifies it in the index.
    idle: Option<IdleGuard>,
    _process: UsageGuard,
    bytes: UsageGuard,
    file: Option<Arc<SharedHeapFile>>,
    zygote: Option<Arc<ZygoteMemory>>,
}

impl WarmPool {
    /// Wraps a process so that it counts toward the warm limits until it is dropped.
    pub fn track(&self, session: Session, chain: Chain) -> WarmProcess {
        let mut process = WarmProcess {
            session,
            chain,
            inspected_heap: None,
            template_bytes: 0,
            synced_templates: Weak::new(),
            template_heap: None,
            owner: Owner::default(),
            idle: None,
            _process: self.processes.count(1),
            bytes: self.bytes.count(0),
            file: None,
            zygote: None,
        };
        self.opened(&mut process);
        process
    }

    /// Registers the mapped file and the memory usage of a newly opened process.
    pub fn opened(&self, process: &mut WarmProcess) {
        let position = process.idle.take().map(|guard| (guard.key, guard.used));
        process.file = self
            .mapped
            .share(&process.session, &process.chain, &self.bytes);
        let session = &process.session;
        process.zygote = Some(self.zygotes.share(
            session.engine().id(),
            session.zygote_generation(),
            &self.bytes,
        ));
        process.update_memory_usage();
        if let Some((key, used)) = position {
            self.mark_idle(process, key, used);
        }
    }

    /// Makes a process eligible for eviction. `used` is the logical time of its last use.
    pub(super) fn mark_idle(&self, process: &mut WarmProcess, key: ProcessKey, used: u64) {
        let zygote_bytes = process.zygote.as_ref().map_or(0, |zygote| {
            zygote.bytes() / Arc::strong_count(zygote) as u64
        });
        let entry = IdleProcess {
            key,
            used,
            engine: process.session.engine().id(),
            is_inspected: process.inspected_heap.map(ProcessKey::Branch) == Some(key),
            is_template: process.template_heap.map(ProcessKey::Branch) == Some(key),
            bytes: process.bytes.get() + zygote_bytes,
            file: process.file.as_ref().map(|file| MappedFile {
                address: Arc::as_ptr(file).addr(),
                bytes: file.bytes.get(),
            }),
        };
        process.idle = Some(self.idle.insert(process.owner.clone(), entry));
    }
}

impl WarmProcess {
    /// Records the process's private memory, which excludes the base image and the mapped file because those are
    /// shared.
    pub fn update_memory_usage(&mut self) {
        let session = &self.session;
        self.bytes.set(session.memory_bytes());
        if session.file().is_none() {
            self.file = None;
        }
    }

    /// The memory that closing the process would free, at most. A template's file stays in use.
    pub fn exclusive_bytes(&self) -> u64 {
        let file = self.file.as_ref();
        let file = file.filter(|file| Arc::strong_count(file) == 1);
        self.bytes.get() + file.map_or(0, |file| file.bytes.get())
    }

    /// How urgently the process needs a remapping or a garbage collection, if at all.
    pub(super) fn renewal_due(&self) -> Option<RemapUrgency> {
        let collection = self
            .session
            .is_collection_due()
            .then_some(RemapUrgency::WhenIdle);
        self.session.remap_due().or(collection)
    }

    /// Removes the process from the eviction order.
    pub(super) fn mark_busy(&mut self) {
        self.idle = None;
    }

    /// Unwraps the process, which then no longer counts toward the warm limits.
    pub fn into_session(self) -> Session {
        self.session
    }
}
