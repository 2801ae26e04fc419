//! Tracks the free space in the data directory, and decides what to reject when it runs low.
//!
//! Below `disk_free_min` the disk is *low*. The node accepts no blobs or snapshots, and transfers the leadership if
//! another voter has enough space (`leadership`). As the leader it rejects all writes except those that free space or
//! keep the cluster running.
//!
//! The disk is *full* below a quarter of that limit, or below the space for the next log segment if that is more. The
//! remaining space is needed for data that was already accepted, so the node also rejects entries from the leader. It
//! still answers heartbeats and reads, and catches up once there is space. A leader also rejects writes while too many
//! voters are full to commit them. A node still takes its own snapshots, because they free more log than they occupy,
//! unless the snapshot would make the disk full.
//!
//! The free inodes have the same levels (`inodes`), and the worse of the two applies.
//!
//! Before the disks are low, the owners who store the most are refused (`owner_share`).
//!
//! Each node holds a [`Reserve`] of disk space, which it releases when an operator reclaims space or when it starts on
//! a full disk. The disk is then only low, so the node accepts the writes that free space.

mod compaction;
mod erasure;
pub(super) mod forecast;
pub(super) mod indexes;
pub(super) mod inodes;
pub(super) mod maintenance;
pub(super) mod monitor;
mod owner_share;
pub(super) mod reserve;
pub(super) mod scrub;
pub(super) mod snapshots;
mod usage;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};

use base::files::free_bytes;
use tokio::sync::watch;

use self::inodes::{BYTES_PER_INODE, Inodes};
use self::reserve::Reserve;
use crate::proto::DiskForecast;
use crate::proto::command::Kind;
use crate::state::{CommandPolicy, LowDisk};

/// Upper bound on the space needed to flush state changes that are already applied, in bytes.
const STATE_FLUSH_BYTES: u64 = 16 << 20;
/// Maximum hysteresis, in bytes. Leaving a level takes an eighth more free space than its threshold, capped at this.
const HYSTERESIS_BYTES_MAX: u64 = 256 << 20;

/// Classifies the free disk space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum DiskLevel {
    /// Enough free space.
    #[default]
    Roomy = 0,
    /// Less free space than `disk_free_min`, or correspondingly few inodes.
    Low = 1,
    /// So little free space that the node accepts no log entries.
    Full = 2,
}

impl DiskLevel {
    /// The name shown to operators.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Roomy => "roomy",
            Self::Low => "low",
            Self::Full => "full",
        }
    }

    /// Decodes the number sent between nodes. An unknown value from a newer version counts as enough space.
    pub(crate) fn from_number(number: u32) -> Self {
        match number {
            1 => Self::Low,
            2 => Self::Full,
            _ => Self::Roomy,
        }
    }

    /// Classifies `free` bytes or inodes. Leaving the level `before` takes a margin above its threshold, to avoid flapping.
    fn of(free: u64, (low, full): (u64, u64), before: Self) -> Self {
        let left = |level: Self, bound: u64| match before >= level {
            true => free < bound.saturating_add((bound / 8).min(HYSTERESIS_BYTES_MAX)),
            false => free < bound,
        };
        if left(Self::Full, full) {
            Self::Full
        } else if left(Self::Low, low) {
            Self::Low
        } else {
            Self::Roomy
        }
    }
}

/// The free space, in bytes, below which a disk is full.
fn full_below(free_min: u64, log_segment_bytes: u64) -> u64 {
    (free_min / 4)
        .max(pending_write_bytes(log_segment_bytes))
        .min(free_min)
}

/// The free space, in bytes, that even the operations which free space must leave.
pub(super) fn full_without_reserve_below(free_min: u64, log_segment_bytes: u64) -> u64 {
    pending_write_bytes(log_segment_bytes).min(free_min)
}

/// Upper bound on the space that already accepted data still needs, in bytes.
fn pending_write_bytes(log_segment_bytes: u64) -> u64 {
    log_segment_bytes + STATE_FLUSH_BYTES
}

/// The node's reserve, sized so that releasing it ends the full level even after startup, which uses about 24 MiB.
pub(super) fn reserve(directory: &Path, log_segment_bytes: u64) -> Reserve {
    let bytes = pending_write_bytes(log_segment_bytes) + 3 * STATE_FLUSH_BYTES;
    Reserve::new(directory, bytes)
}

/// Releases the reserve if the disk is full, because a start needs writes. Must run before anything is written.
pub(super) fn release_reserve_if_full(directory: &Path, free_min: u64, log_segment_bytes: u64) {
    let inodes = Inodes::new(directory, free_min);
    inodes.measure();
    if inodes.level() == DiskLevel::Full {
        tracing::warn!("the disk is out of inodes: releasing the reserved ones to start the node");
        if let Err(error) = inodes.release_reserve() {
            tracing::warn!(%error, "cannot release the reserved inodes");
        }
    }
    let wanted = full_below(free_min, log_segment_bytes);
    match reserve(directory, log_segment_bytes).release_below(wanted) {
        Ok(0) => {}
        Ok(bytes) => tracing::warn!(
            reserve_mb = bytes >> 20,
            "the disk is full: released the reserved space to start the node"
        ),
        Err(error) => tracing::warn!(%error, "cannot release the reserved disk space"),
    }
}

/// The latest measurement of the free disk space. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Disk(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    directory: PathBuf,
    /// The thresholds for low and for full, in bytes.
    bounds: (u64, u64),
    /// The threshold for full while the reserve is released.
    full_on_reserve: u64,
    reserve: Reserve,
    free: AtomicU64,
    inodes: Inodes,
    /// The level of the free bytes alone.
    bytes_level: AtomicU8,
    level: AtomicU8,
    /// Set on the leader when too many voters are full to commit anything.
    majority_full: AtomicBool,
    /// The most that one owner may store, as the leader has decided, or 0 for no limit.
    owner_share_bytes: AtomicU64,
    forecast: watch::Sender<Option<DiskForecast>>,
}

impl Disk {
    /// Measures the disk of `directory`, which is low below `free_min` bytes.
    pub fn new(directory: PathBuf, free_min: u64, log_segment_bytes: u64) -> Self {
        let full = full_below(free_min, log_segment_bytes);
        let disk = Self(Arc::new(Inner {
            reserve: reserve(&directory, log_segment_bytes),
            inodes: Inodes::new(&directory, free_min),
            directory,
            bounds: (free_min, full),
            full_on_reserve: full_without_reserve_below(free_min, log_segment_bytes),
            free: AtomicU64::new(u64::MAX),
            bytes_level: AtomicU8::new(0),
            level: AtomicU8::new(0),
            majority_full: AtomicBool::new(false),
            owner_share_bytes: AtomicU64::new(0),
            forecast: watch::Sender::default(),
        }));
        disk.measure();
        disk
    }

    /// The level at the last measurement.
    pub fn level(&self) -> DiskLevel {
        DiskLevel::from_number(self.0.level.load(Ordering::Relaxed).into())
    }

    /// The free bytes at the last measurement.
    pub fn free(&self) -> u64 {
        self.0.free.load(Ordering::Relaxed)
    }

    /// The free inodes at the last measurement, or `None` if the file system reports no count.
    pub fn free_inodes(&self) -> Option<u64> {
        Some(self.0.inodes.last()?.free)
    }

    /// Whether the inodes alone make the disk low or full.
    pub fn lacks_inodes(&self) -> bool {
        self.0.inodes.level() != DiskLevel::Roomy
    }

    /// The free bytes, or fewer if the inodes are nearer to their low level than the bytes are.
    fn effective_free_bytes(&self) -> u64 {
        let inodes = self.0.inodes.last().and_then(|inodes| {
            let bytes_per_inode = self.0.bounds.0.checked_div(inodes.low_below)?;
            Some(inodes.free.saturating_mul(bytes_per_inode))
        });
        self.free().min(inodes.unwrap_or(u64::MAX))
    }

    /// Whether writing `bytes` would leave the disk above the low level.
    pub fn has_room_for(&self, bytes: u64) -> bool {
        self.free() >= self.0.bounds.0.saturating_add(bytes) && !self.lacks_inodes()
    }

    /// Whether writing `bytes` would keep the disk from being full. Takes a new measurement.
    pub fn can_take(&self, bytes: u64) -> bool {
        let free = free_bytes(&self.0.directory).unwrap_or_default();
        free >= self.0.full_on_reserve.saturating_add(bytes) && self.0.inodes.exhausted().is_none()
    }

    /// The free space below which the disk is full now.
    fn full_below_bytes(&self) -> u64 {
        if self.0.reserve.is_released() {
            self.0.full_on_reserve
        } else {
            self.0.bounds.1
        }
    }

    /// Whether the disk would be full after a write of `bytes` to a new file.
    pub fn would_fill(&self, bytes: u64) -> bool {
        let inodes = self.0.inodes.last();
        self.free() < self.full_below_bytes().saturating_add(bytes)
            || inodes.is_some_and(|inodes| inodes.low_below > 0 && inodes.free <= inodes.full_below)
    }

    /// The space to free so that the disk is clearly above the low level. For inodes, this is an estimate.
    pub fn missing_bytes(&self) -> u64 {
        let (low, _) = self.0.bounds;
        let missing_inodes = self.0.inodes.last().map_or(0, |inodes| {
            (inodes.low_below + inodes.low_below / 2).saturating_sub(inodes.free)
        });
        low.saturating_add((low / 2).min(4 * HYSTERESIS_BYTES_MAX))
            .saturating_sub(self.free())
            .max(missing_inodes.saturating_mul(BYTES_PER_INODE))
    }

    /// Whether the disk is full, in which case the node accepts no log entries.
    pub fn is_full(&self) -> bool {
        self.level() == DiskLevel::Full
    }

    /// Whether the leader must reject a write of this kind.
    pub fn refuses(&self, kind: Option<&Kind>) -> bool {
        if self.is_full() || self.0.majority_full.load(Ordering::Relaxed) {
            return true;
        }
        self.level() == DiskLevel::Low && !kind.is_some_and(is_allowed_on_low_disk)
    }

    /// Whether the leader must reject at least some kinds of write.
    pub fn may_refuse_writes(&self) -> bool {
        self.level() != DiskLevel::Roomy || self.0.majority_full.load(Ordering::Relaxed)
    }

    /// Measures the free space and updates the level. Blocks.
    pub fn measure(&self) {
        let Ok(free) = free_bytes(&self.0.directory) else {
            // If the disk is broken, the next write reports it.
            return;
        };
        let before = self.level();
        let bytes_level = DiskLevel::of(
            free,
            (self.0.bounds.0, self.full_below_bytes()),
            DiskLevel::from_number(self.0.bytes_level.load(Ordering::Relaxed).into()),
        );
        self.0.inodes.measure();
        let level = bytes_level.max(self.0.inodes.level());
        self.0
            .bytes_level
            .store(bytes_level as u8, Ordering::Relaxed);
        self.0.free.store(free, Ordering::Relaxed);
        self.0.level.store(level as u8, Ordering::Relaxed);
        if level == before {
            return;
        }
        let (free_mb, min_mb) = (free >> 20, self.0.bounds.0 >> 20);
        let free_inodes = self.free_inodes();
        match level {
            DiskLevel::Roomy => {
                tracing::info!(free_mb, free_inodes, "the disk has enough free space again")
            }
            DiskLevel::Low => {
                tracing::warn!(
                    free_mb,
                    min_mb,
                    free_inodes,
                    "the disk is low: writes are refused"
                )
            }
            DiskLevel::Full => tracing::error!(
                free_mb,
                min_mb,
                free_inodes,
                "the disk is full: this node accepts no data until space is freed"
            ),
        }
    }

    /// Releases the reserve, so that the node can accept writes that free more space. Blocks.
    pub fn release_reserve(&self) -> std::io::Result<()> {
        // The inodes come first, because the other reserve may have to create its file.
        let inodes_released = self.0.inodes.release_reserve();
        let bytes_released = self.0.reserve.release();
        self.measure();
        inodes_released.and(bytes_released).map(drop)
    }

    /// Allocates the reserve if there is enough free space. Blocks.
    pub fn allocate_reserve(&self) {
        let (low, _) = self.0.bounds;
        let spare = low.saturating_add((low / 8).min(HYSTERESIS_BYTES_MAX));
        if low > 0
            && let Err(error) = self.0.reserve.allocate(self.free(), spare)
        {
            tracing::debug!(%error, "cannot reserve disk space");
        }
        if let Err(error) = self.0.inodes.allocate_reserve() {
            tracing::debug!(%error, "cannot reserve inodes");
        }
    }

    /// Records on the leader whether too many voters are full to commit anything.
    pub fn set_majority_full(&self, majority_full: bool) {
        let before = self.0.majority_full.swap(majority_full, Ordering::Relaxed);
        if before != majority_full {
            tracing::warn!(
                majority_full,
                "the availability of a majority with free disk space has changed"
            );
        }
    }
}

fn is_allowed_on_low_disk(kind: &Kind) -> bool {
    CommandPolicy::of(kind).low_disk == LowDisk::Allow
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_have_hysteresis() {
        let of = |free, before| DiskLevel::of(free, (800, 200), before);
        assert_eq!(of(800, DiskLevel::Roomy), DiskLevel::Roomy);
        assert_eq!(of(799, DiskLevel::Roomy), DiskLevel::Low);
        assert_eq!(of(850, DiskLevel::Low), DiskLevel::Low);
        assert_eq!(of(900, DiskLevel::Low), DiskLevel::Roomy);
        assert_eq!(of(199, DiskLevel::Low), DiskLevel::Full);
        assert_eq!(of(210, DiskLevel::Full), DiskLevel::Full);
        assert_eq!(of(230, DiskLevel::Full), DiskLevel::Low);
        assert_eq!(of(5000, DiskLevel::Full), DiskLevel::Roomy);
        assert_eq!(
            DiskLevel::of(0, (0, 0), DiskLevel::Roomy),
            DiskLevel::Roomy,
            "a minimum of 0 disables the check"
        );
    }

    #[test]
    fn low_disk_accepts_deletes_and_full_disk_rejects_all() {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let disk = |free_min| Disk::new(directory.path().to_owned(), free_min, 0);
        let delete = Kind::DeleteTag(crate::proto::DeleteTag::default());
        let put = Kind::PutTag(crate::proto::PutTag::default());
        let roomy = disk(0);
        assert!(!roomy.may_refuse_writes() && !roomy.refuses(Some(&put)));
        let low = disk(roomy.free().saturating_mul(2));
        assert_eq!(low.level(), DiskLevel::Low);
        assert!(low.refuses(Some(&put)) && low.refuses(None) && !low.refuses(Some(&delete)));
        let full = disk(u64::MAX);
        assert!(full.is_full() && full.refuses(Some(&delete)));
    }
}
