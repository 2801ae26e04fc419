//! A session's parked process, and what the node knows about its memory.

use std::sync::OnceLock;

use process_image::capture::{CachedPages, Parent};
use process_image::{Backing, MappingTable, PageSet, ProcessMemory, StateId};

use super::known_pages::KnownPages;
use crate::process::guard::Guard;
use crate::process::memory;
use crate::process::parked::ParkedProcess;

/// A parked process and the state that it holds.
pub struct SessionProcess {
    pub line: Guard<ParkedProcess>,
    pub memory: ProcessMemory,
    pub table: MappingTable,
    pub present: PageSet,
    /// Pages that have never differed from the base image.
    pub as_base: PageSet,
    pub backing: Backing,
    /// Page contents that were read when the process's run was captured.
    pub known: KnownPages,
    /// Pages that the last run changed.
    pub changed: PageSet,
    /// Those that the run before it changed too. The next run changes about 80% of them, and 20% of the others.
    pub likely: PageSet,
    pub page_table_bytes: OnceLock<u64>,
    /// Whether the process is from an earlier state, and lacks the `known` pages. See `in_place`.
    pub is_outdated: bool,
}

impl SessionProcess {
    /// A view of the process as the parent in a capture, with the state id `state` and the contents of its `known` pages.
    pub fn as_parent<'a>(&'a self, state: StateId, known: &'a CachedPages) -> Parent<'a> {
        Parent {
            state,
            memory: &self.memory,
            table: &self.table,
            present: &self.present,
            known,
        }
    }

    /// The size of the process's page tables according to the kernel. A compromised process may have more mappings than
    /// its own table lists. The query is slow, so the result is cached.
    pub fn page_table_bytes(&self) -> u64 {
        let ask = || memory::page_table_bytes(self.line.process().pid());
        *self.page_table_bytes.get_or_init(ask)
    }
}
