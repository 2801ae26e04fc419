//! Saved worker state: its file formats, the operations on it, and its capture from a live process. Does not link V8.
//!
//! A worker's *state* is its table of memory mappings plus the contents of its pages. An absent page reads as zeros, so
//! an all-zero page is treated as absent. This gives each state one canonical form.
//!
//! | item | purpose |
//! |---|---|
//! | [`MappingTable`] | sorted, disjoint mappings within an engine's [`Bounds`] |
//! | [`PageSet`] | a set of page numbers |
//! | [`Delta`] | the difference between a run's state and its parent state |
//! | [`TokenDelta`] | a delta in the form that history packs compress |
//! | [`ImageHeader`] | describes a complete state, stored in a file whose pages can be memory-mapped |
//! | [`ProcessMemory`] | reads the memory of an idle process from outside |
//! | [`Extents`], [`Backing`] | which pages a process maps from a file, and which of them it has since used |
//! | [`Shadow`] | an in-memory copy of a state, used to verify a process |
//! | [`capture`] | captures a process as an image, or as a delta from the process it was forked from |
//! | [`DeltaFolder`](fold::DeltaFolder) | applies a chain of deltas to an image |
//! | [`StateRestorer`](fold::StateRestorer) | applies encoded deltas directly to a file, in parallel |
//! | [`base`] | builds the image that all processes of an engine start from |
//! | [`machine`] | checks that this machine can run workers |
//! | [`hooks`] | checks that the worker's hooks into V8 work |
//! | [`touched`] | finds the pages of the base image that every run needs |
//! | [`entry_plan`] | computes the steps a process follows to load an image |
//! | [`inspect`] | describes an image and compares two images |
//! | [`worker_process`] | drives a worker without a node, for builds, tests and benchmarks |
//!
//! All decoded input is untrusted. It is validated before use, and every allocation is bounded by the input's size or
//! by an explicit limit.

pub mod base;
pub mod capture;
mod codec;
pub mod cores;
mod delta;
pub mod entry_plan;
mod extents;
pub mod fold;
pub mod hooks;
mod ids;
mod image;
pub mod inspect;
pub mod layout;
pub mod machine;
mod mapping_table;
mod page_set;
mod process;
pub mod program;
mod shadow;
#[cfg(test)]
mod testing;
pub mod touched;
pub mod worker_process;
mod worker_table;

pub use codec::Malformed;
pub use delta::{Delta, DeltaError, DeltaLimits, TOKEN_STREAMS, TableChange, TokenDelta};
pub use extents::Extents;
pub use ids::{EngineId, StateId};
pub use image::{ImageError, ImageHeader, ImageWriter};
pub use mapping_table::{Bounds, Mapping, MappingError, MappingTable, Protection};
pub use page_set::{PageSet, PageSetError};
pub use process::{Backing, ProcessMemory, Scan, ScanError};
pub use shadow::Shadow;
pub use worker_table::TableError;
