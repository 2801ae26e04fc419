//! Finds sessions by the time of their last use.

use base::erased::boxed;
use base::names::Name;
use bytes::Bytes;

use super::indexes::{KeyRange, name_at};
use super::{PAGE_ROWS_MAX, StateReader};
use crate::state::index::keys::{self, Index, join};
use crate::state::store::StoreError;
use crate::state::table::Table;

/// A scan of the sessions that an index selects, which holds only its position.
pub struct SessionScan {
    /// The ranges that remain, last first.
    ranges: Vec<KeyRange>,
    /// The position of the stored name in each key.
    name_at: usize,
}

impl SessionScan {
    /// The sessions whose own idle timeout has passed, and that no agent or task holds.
    pub fn expired(now_ms: u64) -> Self {
        let to = Index::SessionExpiries.key(&[&now_ms.to_be_bytes()]);
        Self {
            name_at: to.len(),
            ranges: vec![KeyRange {
                from: Index::SessionExpiries.key(&[]),
                to,
            }],
        }
    }

    /// The sessions whose last use was at one of these times, in Unix milliseconds. A session that is used during the
    /// scan may be missed.
    pub fn last_used(times_ms: std::ops::RangeInclusive<u64>) -> Self {
        let key = |owner, time_ms: &u64| -> Bytes {
            join(&keys::session_uses(owner), &keys::latest_first(*time_ms))
        };
        let range = |owner| KeyRange {
            from: key(owner, times_ms.end()),
            to: KeyRange::with_prefix(&key(owner, times_ms.start())).to,
        };
        Self {
            ranges: vec![range(None), range(Some(""))],
            name_at: key(None, &0).len() + 1,
        }
    }

    /// Returns the next names, or `None` at the end.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn next(&mut self, state: &StateReader) -> Result<Option<Vec<Name>>, StoreError> {
        while let Some(range) = self.ranges.last().cloned() {
            let read = range.clone();
            let page = state
                .read_index(Table::SessionNames, move |store| {
                    read.keys(store, PAGE_ROWS_MAX)
                })
                .await?;
            self.ranges.pop();
            if page.more {
                self.ranges.push(range.after(page.rows.last().cloned()));
            }
            if !page.rows.is_empty() {
                return Ok(Some(
                    page.rows
                        .iter()
                        .map(|key| name_at(key, self.name_at))
                        .collect(),
                ));
            }
        }
        Ok(None)
    }
}
