//! Captures the delta of a finished run and enforces the state limits.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use process_image::capture::{self, CatchUp, Child};
use process_image::layout::PAGE;
use process_image::machine::HAS_COHERENT_INSTRUCTION_CACHE;
use process_image::{Delta, DeltaLimits, MappingError, MappingTable, Shadow, StateId, TableError};

use super::commit_refusal::CommitRefusal;
use super::known_pages::KnownPages;
use super::probe::ProcessProbe;
use super::{ReadyProcess, SessionProcess, StateLimits, Successor, process_group};
use crate::engine::Engine;
use crate::process::memory;
use crate::process::parked::ParkableChild;

/// No limits. For decoding deltas that this node produced, which are already within a run's limits.
pub const ANY_DELTA: DeltaLimits = DeltaLimits {
    body_bytes_max: u64::MAX,
    pages_max: u64::MAX,
};

/// Captures the session's next state from `ready`, whose reply has been read and which is
/// [parked](ProcessProbe::wait_until_parked). Blocks.
pub fn successor(
    engine: &Engine,
    state: StateId,
    parent: &SessionProcess,
    ready: ReadyProcess,
    probe: &ProcessProbe,
    limits: &StateLimits,
    shadow: Option<&Shadow>,
) -> Result<Successor, CommitRefusal> {
    let deadline = Instant::now() + limits.capture_timeout;
    let pid = ready.child.process().pid();
    // Check before scanning: pages shared with an unauthorized fork would be mistaken for the parent's.
    if process_group::kill_untracked(pid).unwrap_or(false) {
        return Err(CommitRefusal::Family);
    }
    let table = table(engine, &ready, limits)?;
    // Pages that the process shares with its parent are counted but not read.
    let present_max = parent.present.count().saturating_add(limits.pages_max);
    let scan = ready
        .memory
        .scan_backed(&parent.backing, &table, present_max, deadline);
    let (scan, backing) = scan.map_err(CommitRefusal::scan)?;
    let known_before = parent.known.get();
    let before = parent.as_parent(state, &known_before);
    let after = Child {
        memory: &ready.memory,
        table: &table,
        scan: &scan,
    };
    let pages_max = limits.pages_max.saturating_add(ready.pages_apart);
    let encoded = capture::encoded(
        engine.id(),
        before,
        after,
        pages_max,
        backing.has_large_program,
        deadline,
    );
    let encoded = encoded.map_err(CommitRefusal::scan)?;
    let (bytes, bytes_max) = (encoded.bytes.len() as u64, limits.delta_bytes_max);
    if bytes > bytes_max {
        return Err(CommitRefusal::DeltaBytes { bytes, bytes_max });
    }
    let bytes_max = limits.page_table_bytes_max;
    if page_table_bytes_max(&table) > bytes_max {
        let bytes = memory::page_table_bytes(pid);
        if bytes > bytes_max {
            return Err(CommitRefusal::PageTables { bytes, bytes_max });
        }
    }
    // If the process is still parked, what was read is a consistent snapshot.
    probe.wait_until_parked(u64::MAX, deadline)?;
    if process_group::kill_untracked(pid).unwrap_or(false) {
        return Err(CommitRefusal::Family);
    }
    // The encoded bytes are what gets stored, so verify those.
    let delta = shadow.map(|_| Delta::decode(&encoded.bytes, &ANY_DELTA, engine.bounds()));
    let delta = delta
        .transpose()
        .map_err(|error| CommitRefusal::Scan(io::Error::other(error).into()))?;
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
            .map_err(CommitRefusal::scan)?;
        if let Some(first) = different.first() {
            return Err(CommitRefusal::Different {
                count: different.len(),
                first: first * PAGE as u64,
            });
        }
    }
    let can_be_spare =
        engine.supports_spares() && parent.line.get().can_resume() && !parent.is_outdated;
    let catch_up = CatchUp::of(&parent.backing, &scan, &encoded)
        .filter(|_| can_be_spare)
        // The node cannot flush a spare's instruction cache, so the spare could execute stale code.
        .filter(|catch_up| HAS_COHERENT_INSTRUCTION_CACHE || !catch_up.writes_code(&table));
    let present = parent
        .present
        .difference(&encoded.dropped)
        .union(&encoded.changed);
    let as_base = parent
        .as_base
        .difference(&encoded.dropped.union(&encoded.changed));
    let line = ready
        .child
        .try_map(ParkableChild::into_parked)
        .map_err(|error| CommitRefusal::Scan(error.into()))?;
    // A file's page can change without becoming private, and an outdated parent would miss that.
    let can_continue = engine.supports_spares()
        && line.get().can_resume()
        && encoded.known.count() == scan.unshared.count()
        && backing.mapped.is_empty();
    let known = Arc::new(encoded.known);
    Ok(Successor {
        group: None,
        parked: Arc::new(SessionProcess {
            line,
            memory: ready.memory,
            table,
            present,
            as_base,
            backing,
            known: KnownPages::new(&known),
            likely: if parent.changed.is_empty() {
                encoded.changed.clone()
            } else {
                encoded.changed.intersection(&parent.changed)
            },
            changed: encoded.changed,
            page_table_bytes: OnceLock::new(),
            is_outdated: false,
        }),
        known,
        catch_up,
        can_continue,
        due_collection: None,
        delta,
        encoded: encoded.bytes.into(),
        sha256: encoded.sha256,
    })
}

/// Upper bound on the page tables for these mappings: one page per 2 MiB that a mapping touches, plus the higher
/// levels. Asking the kernel is slower. That happens alongside the next fork, and also covers unlisted mappings.
fn page_table_bytes_max(table: &MappingTable) -> u64 {
    const OF_THE_PROGRAM: u64 = 1 << 20;
    let mappings = table.mappings().iter();
    let tables = mappings.map(|mapping| (mapping.end >> 21) - (mapping.start >> 21) + 3);
    OF_THE_PROGRAM + tables.sum::<u64>() * (PAGE as u64 + 8)
}

fn table(
    engine: &Engine,
    ready: &ReadyProcess,
    limits: &StateLimits,
) -> Result<MappingTable, CommitRefusal> {
    let mut bounds = engine.bounds().clone();
    bounds.mappings_max = limits.mappings_max;
    let table = match ready.memory.table(&bounds) {
        Ok(table) => table,
        Err(TableError::Mappings(MappingError::TooMany {
            count,
            mappings_max,
        })) => {
            return Err(CommitRefusal::Mappings {
                mappings: count,
                mappings_max,
            });
        }
        Err(error) => return Err(CommitRefusal::Table(error)),
    };
    let mappings = table.mappings().iter();
    let bytes = mappings.map(|mapping| mapping.end - mapping.start).sum();
    let bytes_max = limits.address_bytes_max;
    if bytes > bytes_max {
        return Err(CommitRefusal::Addresses { bytes, bytes_max });
    }
    Ok(table)
}
