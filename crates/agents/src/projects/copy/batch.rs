//! Divides a copy into commits, and reads their files into packs.

use std::hash::{DefaultHasher, Hasher as _};
use std::io::{self, Read as _, Seek as _};
use std::os::unix::fs::MetadataExt as _;
use std::time::UNIX_EPOCH;

use commands::pnpm;
use runs::workspace::{ChangeKind, FileInputs, FilePath, Packer};
use rustix::io::Errno;
use sha2::{Digest as _, Sha256};
use stored_data::blobs::{Pack, PackEncoding};
use tokio::sync::mpsc;

use super::plan::CopyPlan;
use super::walk::{Kind, NS_PER_SEC, ProjectEntry, split};
use crate::projects::Error;
use crate::projects::directory::{ProjectDirectory, is_absent};

/// Maximum number of entries in one commit, which bounds the worker's memory and the stored request.
const BATCH_ENTRIES_MAX: usize = 12_000;
/// The average size of the files that share packs.
const GROUP_BYTES: u64 = 2 << 20;
/// An upper bound of the interval at which the kernel's file times advance.
const TICK_NS: i128 = 20_000_000;

/// Identifies the state of a workspace after a batch and all earlier ones.
pub(super) type Fingerprint = [u8; 32];

/// The entries of one commit.
pub(super) struct Batch {
    /// Consecutive entries that share packs.
    pub groups: Vec<Vec<ProjectEntry>>,
    pub is_environment: bool,
    /// `None` if a file is so new that it could change again without a change to its status.
    pub fingerprint: Option<Fingerprint>,
}

/// Returns at least one batch. The environment comes first, so its commits can be reused after an edit to the sources.
/// `origin` identifies the workspace before the copy, and `listed_ms` is when the listing of the project began.
pub(super) fn batches(plan: &CopyPlan, origin: &str, listed_ms: u64) -> Vec<Batch> {
    let listed_ns = i128::from(listed_ms) * 1_000_000;
    let environment = plan
        .environment
        .chunks(BATCH_ENTRIES_MAX)
        .map(|entries| (entries, true));
    let tracked = plan
        .tracked
        .chunks(BATCH_ENTRIES_MAX)
        .map(|entries| (entries, false));
    let mut parts: Vec<_> = environment.chain(tracked).collect();
    if parts.is_empty() {
        parts.push((&plan.tracked[..], false));
    }
    let mut hash = Sha256::new_with_prefix(format!("{origin}\0{:?}\0", plan.locations));
    let mut is_settled = true;
    let mut batches = Vec::new();
    for (entries, is_environment) in parts {
        for entry in entries {
            add_to_hash(&mut hash, entry);
            if let Kind::File(status) = &entry.kind {
                // Some file systems round times to two seconds.
                let tick_ns = if status.changed_ns % NS_PER_SEC == 0 {
                    2 * NS_PER_SEC
                } else {
                    TICK_NS
                };
                is_settled &= status.changed_ns + tick_ns < listed_ns;
            }
        }
        batches.push(Batch {
            groups: entries
                .split_inclusive(ends_group)
                .map(<[_]>::to_vec)
                .collect(),
            is_environment,
            fingerprint: is_settled.then(|| hash.clone().finalize().into()),
        });
    }
    batches
}

fn add_to_hash(hash: &mut Sha256, entry: &ProjectEntry) {
    hash.update(&entry.path);
    match &entry.kind {
        Kind::Directory | Kind::NotUtf8 { .. } => hash.update("\0d"),
        Kind::Link { target } => hash.update(format!("\0l{target}\0")),
        Kind::File(status) => {
            hash.update("\0f");
            hash.update(status.bytes.to_le_bytes());
            hash.update(status.inode.to_le_bytes());
            hash.update(status.modified_ns.to_le_bytes());
            hash.update(status.changed_ns.to_le_bytes());
        }
    }
}

/// A boundary depends only on its own entry. After an edit, the other groups therefore yield packs that are stored
/// already.
fn ends_group(entry: &ProjectEntry) -> bool {
    let mut hasher = DefaultHasher::new();
    hasher.write(entry.path.as_bytes());
    hasher.finish() % GROUP_BYTES < entry.bytes()
}

/// The changes that create some entries.
#[derive(Default)]
pub(super) struct PackedEntries {
    pub inputs: FileInputs,
    /// The ignored files that the node may not read.
    pub unreadable: Vec<String>,
    /// Whether a listed file is missing from `inputs`.
    pub is_incomplete: bool,
}

impl PackedEntries {
    pub fn append(&mut self, other: Self) {
        self.inputs.changes.extend(other.inputs.changes);
        self.inputs.packs.extend(other.inputs.packs);
        self.unreadable.extend(other.unreadable);
        self.is_incomplete |= other.is_incomplete;
    }
}

/// Reads a group's files, and sends their packs to `packs`. This blocks.
pub(super) fn pack_group(
    project: &ProjectDirectory,
    group: Vec<ProjectEntry>,
    is_environment: bool,
    encoding: PackEncoding,
    packs: &mpsc::Sender<Pack>,
) -> Result<PackedEntries, Error> {
    let mut packer = Packer::new(encoding, |pack| {
        packs.blocking_send(pack).map_err(io::Error::other)
    });
    let mut packed = PackedEntries::default();
    for ProjectEntry { path, kind } in group {
        let failed = |error: io::Error| Error::io(&path, error);
        let destination = path
            .parse::<FilePath>()
            .map_err(io::Error::other)
            .map_err(failed)?;
        match kind {
            Kind::NotUtf8 { .. } => {}
            Kind::Directory => packer.add(destination, ChangeKind::Directory),
            Kind::Link { target } => packer.add(destination, ChangeKind::Link { target }),
            Kind::File(_) => match project.open_file(&path) {
                Ok(file) if is_environment && split(&path).1 == pnpm::STATE_FILE => {
                    add_pnpm_state(&mut packer, destination, file).map_err(failed)?
                }
                Ok(file) => add_file(&mut packer, destination, file).map_err(failed)?,
                Err(error) if Errno::from_io_error(&error).is_some_and(is_absent) => {
                    packed.is_incomplete = true
                }
                Err(error) if is_environment && error.kind() == io::ErrorKind::PermissionDenied => {
                    packed.unreadable.push(path);
                    packed.is_incomplete = true;
                }
                Err(error) => return Err(failed(error)),
            },
        }
    }
    packed.inputs = packer.finish().map_err(|error| Error::io(".", error))?;
    Ok(packed)
}

fn add_pnpm_state(
    packer: &mut Packer<impl FnMut(Pack) -> io::Result<()>>,
    path: FilePath,
    mut file: std::fs::File,
) -> io::Result<()> {
    const BYTES_MAX: u64 = 16 << 20;
    if let Ok(state) = io::read_to_string((&file).take(BYTES_MAX))
        && (state.len() as u64) < BYTES_MAX
        && let Some(translated) = pnpm::with_sandbox_store(&state)
    {
        return packer
            .add_file(path, translated.as_bytes(), None, None)
            .map(drop);
    }
    file.rewind()?;
    add_file(packer, path, file)
}

fn add_file(
    packer: &mut Packer<impl FnMut(Pack) -> io::Result<()>>,
    path: FilePath,
    file: std::fs::File,
) -> io::Result<()> {
    let metadata = file.metadata()?;
    // Whole seconds would hide from `make` which of two files is newer.
    let modified = metadata
        .modified()?
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    let bytes = packer.add_file(
        path,
        file.take(metadata.len()),
        Some(metadata.mode() & 0o777),
        Some(modified.as_millis() as u64),
    )?;
    if bytes == metadata.len() {
        Ok(())
    } else {
        Err(io::Error::other("it changed while it was being copied"))
    }
}
