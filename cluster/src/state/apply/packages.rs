//! Packages from registries: what one node has fetched, no other one has to. A session names the packs of its own
//! packages, so it loses nothing when one goes here.
//!
//! | command | state | effect |
//! |---|---|---|
//! | PutPackage | a pack is not known | NOT_DURABLE |
//! | | it alone has more than all may have | FULL |
//! | | else | a record, in the place of one of the same id; the oldest go until there is room, 256 at most |

use super::{Context, Outcome, Stop, StoreError, Transaction, View};
use super::{blobs, done, limits, owners, require};
use crate::proto::{self, PackageRecord, Reason};
use crate::state::table::{self, Table};

/// Those of a package of 4 GiB.
const PACKS_MAX: usize = 1024;
/// What the smallest counts for, so that their number is bounded too.
const BYTES_MIN: u64 = 64 << 10;
/// One command makes room by so many.
const FORGOTTEN_MAX: usize = 256;

pub(super) fn put<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::PutPackage,
) -> Result<Outcome, Stop> {
    let fits = limits::blob_hash(&command.id)
        && (1..=PACKS_MAX).contains(&command.packs.len())
        && command.packs.iter().all(|pack| limits::blob_hash(pack));
    require(fits, Reason::Invalid)?;
    let mut bytes = 0_u64;
    for pack in &command.packs {
        blobs::refer(rows, pack)?;
        bytes = bytes.saturating_add(owners::blob_bytes(rows, pack)?);
    }
    let bytes = bytes.max(BYTES_MIN);
    require(bytes <= command.all_bytes_max, Reason::Full)?;
    let others: u64 = rows.record(&table::packages_bytes())?.unwrap_or(0);
    let mut others = others.saturating_sub(forget(rows, context, &command.id)?);
    let (from, to) = (Table::PackageAges.key(&[]), Table::PackageAges.end());
    for key in rows.keys_before(&from, &to, FORGOTTEN_MAX)? {
        if others <= command.all_bytes_max - bytes {
            break;
        }
        if let Some((_, id)) = table::time_of(&key) {
            others = others.saturating_sub(forget(rows, context, id)?);
        }
    }
    let record = PackageRecord {
        packs: command.packs,
        index_end: command.index_end,
        code_end: command.code_end,
        bytes,
        put_ms: context.time_ms,
        put_index: context.index,
    };
    rows.put(table::package(&command.id), &record)?;
    let age = table::package_age(context.index, &command.id);
    rows.put_bytes(age, bytes::Bytes::new())?;
    rows.put(table::packages_bytes(), &others.saturating_add(bytes))?;
    Ok(done())
}

/// Removes a package, if it is there, and tells what it counted for.
fn forget<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    id: &[u8],
) -> Result<u64, StoreError> {
    let key = table::package(id);
    let Some(record) = rows.record::<PackageRecord>(&key)? else {
        return Ok(0);
    };
    rows.delete(&key)?;
    rows.delete(&table::package_age(record.put_index, id))?;
    for pack in &record.packs {
        blobs::unrefer(rows, context, pack)?;
    }
    Ok(record.bytes)
}
