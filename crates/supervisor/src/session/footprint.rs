//! The resources that an idle session holds.

use process_image::layout::PAGE;
use process_image::worker_process::LIKELY_PAGES_MAX;

use super::Session;

/// The memory of a session that does not depend on its heap: kernel stacks, mappings and sockets, the pages that every
/// process writes, and the node's bookkeeping.
const FIXED_BYTES: u64 = 384 << 10;

impl Session {
    /// The processes of an idle session: the one that holds its state, and a fork or spare for the next run.
    pub const PROCESSES: u64 = 2;

    /// The node's descriptors for an idle session: its heap file, and for each process a pidfd, three sockets and two
    /// files in `/proc`.
    pub const DESCRIPTORS: u64 = 1 + Self::PROCESSES * 6;

    /// Estimates the memory that closing the session would free in its processes, the kernel and the node. It excludes
    /// the [file](Self::file), which sessions can share.
    pub fn memory_bytes(&self) -> u64 {
        let parked = &self.parked;
        let own_pages = match self.file {
            None => self.changed_pages(),
            Some(_) => parked
                .backing
                .anonymous_pages
                .saturating_sub(parked.as_base.difference(&parked.backing.mapped).count()),
        };
        let cached_pages = parked.known.count();
        // A fork prefaults the likely pages, and a spare has its own copy of the cached ones.
        let next_pages = parked
            .likely
            .count()
            .min(LIKELY_PAGES_MAX)
            .max(cached_pages)
            .max(self.collected_bytes / PAGE as u64);
        (own_pages + cached_pages + next_pages) * PAGE as u64
            + Self::PROCESSES * parked.page_table_bytes()
            + FIXED_BYTES
    }

    /// Identifies the zygote, among those of its engine, that the session descends from. The session keeps that zygote's
    /// memory in use even after it has been replaced.
    pub fn zygote_generation(&self) -> u64 {
        self.zygote_generation
    }
}
