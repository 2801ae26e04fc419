//! The worker's deterministic address space.
//!
//! The address of every mapping and allocation depends only on the order of the calls that created it, never on
//! the kernel, the environment or the machine. Two workers that receive the same frames therefore have the same
//! mappings, and one process can be copied into another page by page.
//!
//! | module | invariant |
//! |---|---|
//! | [`layout`] | only the executable's segments are below `REGION_START`, only the kernel's above `REGION_END` |
//! | [`table`] | entries are sorted, disjoint, page-aligned and merged; the lowest gap that fits is allocated |
//! | [`mappings`] | the kernel's mappings match the table and are private and unreserved; dropped pages read as zeros |
//! | [`gaps`] | merging mappings is invisible to their owners and never removes a guard of writable memory |
//! | [`heap`] | `malloc` takes whole chunks from the table and reuses blocks in last-in, first-out order |
//! | [`huge_pool`] | only a stateless run has it; the table lists it as one mapping; allocations are zeroed |
//! | [`stack`] | when a worker parks, no data from earlier calls remains below the live frames |
//! | [`program_pages`] | read-only segments keep their addresses, bytes and protections; only their backing changes |
//! | [`written_pages`] | only a hint: a missing page costs a fault, and an extra page costs a copy |
//! | [`entry`] | a parked process has its whole state in memory, so a process that loads that memory continues as it |
//! | [`clock`] | all clock reads go through one module, which can shift monotonic time |
//! | [`libc_state`] | nothing in libc points to the initial stack, the vDSO, the environment or `brk` memory |
//!
//! None of this supports two active threads. Once the V8 thread runs, the main thread only waits.

pub mod clock;
pub mod entry;
pub mod fresh_pages;
pub mod gaps;
pub mod heap;
pub mod huge_pool;
pub mod layout;
pub mod libc_state;
pub mod mappings;
pub mod program_pages;
pub mod stack;
pub mod table;
pub mod written_pages;
