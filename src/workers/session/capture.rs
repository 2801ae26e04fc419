use std::io;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use process_image::capture::{self, CatchUp, Child};
use process_image::layout::PAGE;
use process_image::{Delta, DeltaLimits, MappingError, MappingTable, Shadow, StateId, TableError};

use super::refused::Refused;
use super::{Living, Ready, StateLimits, Successor, family};
use crate::workers::engine::Engine;
use crate::workers::line::LineChild;
use crate::workers::memory;

/// For bytes that were made here, within the limits of a run.
pub const ANY_DELTA: DeltaLimits = DeltaLimits {
    body_bytes_max: u64::MAX,
    pages_max: u64::MAX,
};

/// What the session becomes by the run of `ready`, whose answer has been read and which is
/// [parked](super::seen::Seen::parked). It blocks.
pub fn successor(
    engine: &Engine,
    state: StateId,
    parent: &Living,
    ready: Ready,
    limits: &StateLimits,
    shadow: Option<&Shadow>,
) -> Result<Successor, Refused> {
    let deadline = Instant::now() + limits.capture_timeout;
    let pid = ready.child.process().pid();
    // Before the pages are looked at: those that it shared with a process of its own would pass for its parent's.
    if family::kill_unheld(pid).unwrap_or(false) {
        return Err(Refused::Family);
    }
    let table = table(engine, &ready, limits)?;
    // Pages that the process shares with its parent are not looked at, only counted.
    let present_max = parent.present.count().saturating_add(limits.pages_max);
    let scan = ready
        .memory
        .scan_backed(&parent.backing, &table, present_max, deadline);
    let (scan, backing) = scan.map_err(Refused::scan)?;
    let before = parent.as_parent(state);
    let after = Child {
        memory: &ready.memory,
        table: &table,
        scan: &scan,
    };
    let pages_max = limits.pages_max.saturating_add(ready.pages_apart);
    let encoded = capture::encoded(engine.id(), before, after, pages_max, deadline);
    let encoded = encoded.map_err(Refused::scan)?;
    let (bytes, bytes_max) = (encoded.bytes.len() as u64, limits.delta_bytes_max);
    if bytes > bytes_max {
        return Err(Refused::DeltaBytes { bytes, bytes_max });
    }
    let bytes_max = limits.page_table_bytes_max;
    if page_table_bytes_max(&table) > bytes_max {
        let bytes = memory::page_table_bytes(pid);
        if bytes > bytes_max {
            return Err(Refused::PageTables { bytes, bytes_max });
        }
    }
    // What was read is what the process was all the time, if it still waits.
    ready.seen.parked(u64::MAX, deadline)?;
    if family::kill_unheld(pid).unwrap_or(false) {
        return Err(Refused::Family);
    }
    // It is the bytes that are kept, so they are what is compared.
    let delta = shadow.map(|_| Delta::decode(&encoded.bytes, &ANY_DELTA, engine.bounds()));
    let delta = delta
        .transpose()
        .map_err(|error| Refused::Scan(io::Error::other(error).into()))?;
    if let Some(shadow) = shadow {
        let deadline = deadline + Duration::from_secs(60);
        let different = shadow
            .differences(
                delta.as_ref(),
                &ready.memory,
                Some(&parent.memory),
                &table,
                deadline,
            )
            .map_err(Refused::scan)?;
        if let Some(first) = different.first() {
            return Err(Refused::Different {
                count: different.len(),
                first: first * PAGE as u64,
            });
        }
    }
    let can_go_on = engine.goes_on() && parent.line.get().can_go_on();
    let catch_up = CatchUp::of(&parent.backing, &scan, &encoded).filter(|_| can_go_on);
    let present = parent
        .present
        .difference(&encoded.dropped)
        .union(&encoded.changed);
    let as_base = parent
        .as_base
        .difference(&encoded.dropped.union(&encoded.changed));
    let line = ready
        .child
        .try_map(LineChild::into_line)
        .map_err(|error| Refused::Scan(error.into()))?;
    Ok(Successor {
        living: Arc::new(Living {
            line,
            memory: ready.memory,
            seen: Some(ready.seen),
            table,
            present,
            as_base,
            backing,
            known: encoded.known,
            changed: encoded.changed,
            page_table_bytes: OnceLock::new(),
        }),
        catch_up,
        delta,
        encoded: encoded.bytes.into(),
        sha256: encoded.sha256,
    })
}

/// The most that page tables of these mappings can take: one page for each 2 MiB that a mapping touches, and what stands
/// above those. To ask the kernel takes longer; it is asked beside the next fork, about what no table tells too.
fn page_table_bytes_max(table: &MappingTable) -> u64 {
    const OF_THE_PROGRAM: u64 = 1 << 20;
    let mappings = table.mappings().iter();
    let tables = mappings.map(|mapping| (mapping.end >> 21) - (mapping.start >> 21) + 3);
    OF_THE_PROGRAM + tables.sum::<u64>() * (PAGE as u64 + 8)
}

fn table(engine: &Engine, ready: &Ready, limits: &StateLimits) -> Result<MappingTable, Refused> {
    let mut bounds = engine.bounds().clone();
    bounds.mappings_max = limits.mappings_max;
    let table = match ready.memory.table(&bounds) {
        Ok(table) => table,
        Err(TableError::Mappings(MappingError::TooMany {
            count,
            mappings_max,
        })) => {
            return Err(Refused::Mappings {
                mappings: count,
                mappings_max,
            });
        }
        Err(error) => return Err(Refused::Table(error)),
    };
    let mappings = table.mappings().iter();
    let bytes = mappings.map(|mapping| mapping.end - mapping.start).sum();
    let bytes_max = limits.address_bytes_max;
    if bytes > bytes_max {
        return Err(Refused::Addresses { bytes, bytes_max });
    }
    Ok(table)
}
