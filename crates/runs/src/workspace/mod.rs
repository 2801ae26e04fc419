//! The node's side of a run's files.
//!
//! Names, timestamps and small contents live in the worker's memory. All other contents are stored in *packs*: blobs
//! that the worker identifies by hash and reads with a blocking call. The commit of the run that added a pack refers
//! to it.
//!
//! * `workspaces`: state shared by all runs; `run_files`: the files of one run; `staged`: a run's uncommitted packs.
//! * `file_request`: the files of a request; `change`: changes that requests make to files; `packer`: builds packs from uploaded contents.
//! * `entry`: file listings from a worker; `attachments`: the files returned with a run; `delivery`: collects them.
//! * `mounts`: directories of the host; `pack_index`: the packs that a heap may read; `spool`: those of packages.

mod attachments;
mod change;
mod delivery;
mod embedded_images;
mod entry;
mod failure;
mod file_request;
mod mounts;
mod pack_index;
mod package_source;
mod packer;
mod path;
mod refusal;
mod run_files;
mod spool;
mod staged;
mod workspaces;

pub(crate) use self::refusal::errno_name;
pub use attachments::{Base64, FileContents, Picture, RunAttachments, WrittenFiles};
pub(crate) use attachments::{FileLabel, OutputStreams};
pub use change::{Change, ChangeKind, Conditions, ContentTag, FileInputs, TagMatch};
pub use delivery::Delivery;
pub(crate) use delivery::UndeliveredFile;
pub use entry::{Entry, EntryKind, FileLookup};
pub(crate) use entry::{FileQuery, Source};
pub use failure::Failure;
pub use file_request::RunFileRequest;
pub(crate) use mounts::{EntryMetadata, MountedFiles, OmittedEntries};
pub use package_source::PythonSource;
pub(crate) use package_source::{PackageSource, RunPackages};
pub use packer::Packer;
pub(crate) use path::DATA_DIRECTORY;
pub use path::{FilePath, MalformedPath};
pub use refusal::Refusal;
pub(crate) use run_files::CHANGE_JSON_BYTES;
pub use run_files::Workspace;
pub use spool::{PackSpool, SpooledPack};
pub use workspaces::Workspaces;
