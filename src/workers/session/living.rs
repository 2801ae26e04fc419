use std::sync::OnceLock;

use process_image::capture::{KnownPages, Parent};
use process_image::{Backing, MappingTable, PageSet, ProcessMemory, StateId};

use super::seen::Seen;
use crate::workers::guard::Guard;
use crate::workers::line::Line;
use crate::workers::memory;

/// A state and a process that waits in it.
pub struct Living {
    pub line: Guard<Line>,
    pub memory: ProcessMemory,
    /// Where it has had a run.
    pub seen: Option<Seen>,
    pub table: MappingTable,
    pub present: PageSet,
    /// Those that have been the base image's all along.
    pub as_base: PageSet,
    pub backing: Backing,
    /// What was read of it when it was a run.
    pub known: KnownPages,
    /// What that run changed, as the next one is likely to.
    pub changed: PageSet,
    pub page_table_bytes: OnceLock<u64>,
}

impl Living {
    /// As something to be read, whose state has this name.
    pub fn as_parent(&self, state: StateId) -> Parent<'_> {
        Parent {
            state,
            memory: &self.memory,
            table: &self.table,
            present: &self.present,
            known: &self.known,
        }
    }

    /// What its page tables take: a process that was taken over may have more mappings than its table tells. The
    /// kernel is asked once, which takes a moment.
    pub fn page_table_bytes(&self) -> u64 {
        let ask = || memory::page_table_bytes(self.line.process().pid());
        *self.page_table_bytes.get_or_init(ask)
    }
}
