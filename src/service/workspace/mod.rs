//! The node's side of a run's files.
//!
//! Names, times and small contents are memory of the worker. All other bytes lie in *packs*: blobs that the worker knows by
//! their hash, reads by a question, and that the commit of the run names which brought them.
//!
//! * `workspaces`: what all runs share; `of_run`: what one run asks, makes and leaves; `staged`: its packs until it is kept.
//! * `change`: what is done to files from outside; `packer`: packs of the bytes that come with it.
//! * `entry`: what a worker tells of files; `delivered`: what a caller gets of them with a run.
//! * `mounts`: directories of the node.

mod change;
mod delivered;
mod entry;
mod failure;
mod mounts;
mod of_run;
mod pack;
mod packer;
mod path;
mod refusal;
mod staged;
mod workspaces;

pub use change::{Brought, Change, ChangeKind, Conditions, ContentTag, Tags};
pub use delivered::{Base64, Delivered, FileContents, Picture};
pub use entry::{Entry, EntryKind, Finding, Wanted};
pub use failure::Failure;
pub use of_run::{Order, Workspace};
pub use pack::{PACK_BYTES_MAX, Pack};
pub use packer::Packer;
pub use path::{FilePath, MalformedPath};
pub use refusal::Refusal;
pub use workspaces::Workspaces;
