//! Sets of page numbers, with set operations and a compact encoding.

use std::ops::Range;

use crate::codec::{Malformed, Reader, put_number};

/// The exclusive upper bound on page numbers in a 48-bit address space.
const PAGE_NUMBERS_END: u64 = 1 << 36;

/// A set of page numbers (address / 4096).
///
/// Stored as sorted, non-empty, non-adjacent ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PageSet(Vec<Range<u64>>);

/// A cursor over the start and end boundaries of a set's ranges.
struct BoundaryCursor<'a> {
    ranges: std::slice::Iter<'a, Range<u64>>,
    next: Option<u64>,
    /// The end of the range that starts at `next` or that the cursor is inside.
    end: u64,
    /// Whether the pages just before `next` are in the set.
    is_inside: bool,
}

impl<'a> BoundaryCursor<'a> {
    fn new(ranges: &'a [Range<u64>]) -> Self {
        let mut ends = Self {
            ranges: ranges.iter(),
            next: None,
            end: 0,
            is_inside: false,
        };
        ends.take_range();
        ends
    }

    fn take_range(&mut self) {
        let range = self.ranges.next();
        self.next = range.map(|range| range.start);
        self.end = range.map_or(0, |range| range.end);
    }

    /// Advances past the next boundary if it equals `at`.
    fn pass(&mut self, at: u64) {
        if self.next != Some(at) {
            return;
        }
        if self.is_inside {
            self.take_range();
        } else {
            self.next = Some(self.end);
        }
        self.is_inside = !self.is_inside;
    }
}

/// An error while decoding a page set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PageSetError {
    /// The encoding is malformed.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// A range is empty or adjacent to the previous one.
    #[error("page range {index} is empty or adjacent to the previous range")]
    NotCanonical {
        /// The range's zero-based index.
        index: u64,
    },
    /// A range extends past the end of the address space.
    #[error("page range {index} extends past the end of the address space")]
    Outside {
        /// The range's zero-based index.
        index: u64,
    },
    /// The set has more pages than the limit allows.
    #[error("more than {pages_max} pages")]
    TooMany {
        /// The limit.
        pages_max: u64,
    },
}

impl PageSet {
    /// Creates an empty set.
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends a page. Callers walk memory in ascending order.
    ///
    /// # Panics
    /// Panics if `page` is not above every page in the set.
    pub fn push(&mut self, page: u64) {
        self.push_range(page..page + 1);
    }

    /// Appends a non-empty range, which must be above every page in the set.
    pub(crate) fn push_range(&mut self, pages: Range<u64>) {
        match self.0.last_mut() {
            Some(last) if last.end == pages.start => last.end = pages.end,
            last => {
                assert!(
                    last.is_none_or(|last| last.end < pages.start),
                    "pages out of order"
                );
                self.0.push(pages);
            }
        }
    }

    /// Returns the ranges in ascending order.
    pub fn ranges(&self) -> &[Range<u64>] {
        &self.0
    }

    /// Iterates over the page numbers in ascending order.
    pub fn pages(&self) -> impl Iterator<Item = u64> + '_ {
        self.0.iter().cloned().flatten()
    }

    /// Splits the set into subsets of `count` pages. The last one may be smaller.
    pub fn chunks(&self, count: u64) -> Vec<Self> {
        let (mut chunks, mut chunk, mut room) = (Vec::new(), Self::new(), count);
        for mut range in self.0.iter().cloned() {
            while !range.is_empty() {
                let end = range.end.min(range.start + room);
                chunk.push_range(range.start..end);
                room -= end - range.start;
                range.start = end;
                if room == 0 {
                    chunks.push(std::mem::take(&mut chunk));
                    room = count;
                }
            }
        }
        chunks.extend((!chunk.is_empty()).then_some(chunk));
        chunks
    }

    /// Returns the number of pages.
    pub fn count(&self) -> u64 {
        self.0.iter().map(|range| range.end - range.start).sum()
    }

    /// Returns whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether the set contains `page`.
    pub fn contains(&self, page: u64) -> bool {
        self.overlaps(&(page..page + 1))
    }

    /// Returns whether the set contains any page of the range.
    pub fn overlaps(&self, pages: &Range<u64>) -> bool {
        let index = self.0.partition_point(|range| range.end <= pages.start);
        self.0
            .get(index)
            .is_some_and(|range| range.start < pages.end)
    }

    /// Returns the number of pages below `page`, or `None` if `page` is not in the set. Takes time linear in the number
    /// of ranges; [`crate::ImageHeader`] has an indexed lookup.
    pub fn rank(&self, page: u64) -> Option<u64> {
        let index = self.0.partition_point(|range| range.end <= page);
        let range = self.0.get(index).filter(|range| range.start <= page)?;
        let below: u64 = self.0[..index].iter().map(|it| it.end - it.start).sum();
        Some(below + (page - range.start))
    }

    /// Returns the pages that are in either set.
    pub fn union(&self, other: &Self) -> Self {
        if other.is_much_smaller_than(self) && self.covers(other) {
            return self.clone();
        }
        self.combine(other, |ours, theirs| ours || theirs)
    }

    /// Returns the pages that are in both sets.
    pub fn intersection(&self, other: &Self) -> Self {
        if self.is_much_smaller_than(other) && other.covers(self) {
            return self.clone();
        }
        self.combine(other, |ours, theirs| ours && theirs)
    }

    /// Returns the pages that are in `self` but not in `other`.
    pub fn difference(&self, other: &Self) -> Self {
        let are_apart = |few: &Self, many: &Self| {
            few.is_much_smaller_than(many) && !few.0.iter().any(|range| many.overlaps(range))
        };
        if are_apart(self, other) || are_apart(other, self) {
            return self.clone();
        }
        self.combine(other, |ours, theirs| ours && !theirs)
    }

    /// Returns whether `self` contains every page of `other`.
    pub fn covers(&self, other: &Self) -> bool {
        other.0.iter().all(|pages| {
            let index = self.0.partition_point(|range| range.end < pages.end);
            (self.0.get(index)).is_some_and(|range| range.start <= pages.start)
        })
    }

    /// Returns whether searching `other` for each range of `self` is faster than walking both sets. This is typical
    /// when comparing a run's changes with its heap, and a run rarely adds or drops a page.
    fn is_much_smaller_than(&self, other: &Self) -> bool {
        self.0.len() * 2 <= other.0.len()
    }

    /// Combines two sets by sweeping over their range boundaries, between which membership is constant.
    /// `wanted(false, false)` must be false.
    fn combine(&self, other: &Self, wanted: impl Fn(bool, bool) -> bool) -> Self {
        let (mut ours, mut theirs) = (BoundaryCursor::new(&self.0), BoundaryCursor::new(&other.0));
        let mut result = Vec::with_capacity(self.0.len().max(other.0.len()));
        let mut since = None;
        while let Some(at) = ours.next.into_iter().chain(theirs.next).min() {
            ours.pass(at);
            theirs.pass(at);
            match (wanted(ours.is_inside, theirs.is_inside), since) {
                (true, None) => since = Some(at),
                (false, Some(start)) => {
                    result.push(start..at);
                    since = None;
                }
                _ => {}
            }
        }
        Self(result)
    }

    /// Encodes the set: the number of ranges, then for each range the preceding gap and its length.
    pub(crate) fn encode(&self, bytes: &mut Vec<u8>) {
        put_number(bytes, self.0.len() as u64);
        let mut end = 0;
        for range in &self.0 {
            put_number(bytes, range.start - end);
            put_number(bytes, range.end - range.start);
            end = range.end;
        }
    }

    /// Decodes the output of [`Self::encode`].
    pub(crate) fn decode(reader: &mut Reader<'_>, pages_max: u64) -> Result<Self, PageSetError> {
        let count = reader.number()?;
        // Each range takes at least two bytes, which bounds the allocation.
        let room = usize::try_from(count)
            .unwrap_or(usize::MAX)
            .min(reader.remaining() / 2);
        let mut ranges: Vec<Range<u64>> = Vec::with_capacity(room);
        let (mut end, mut pages) = (0_u64, 0_u64);
        for index in 0..count {
            let (gap, length) = (reader.number()?, reader.number()?);
            if length == 0 || (gap == 0 && index > 0) {
                return Err(PageSetError::NotCanonical { index });
            }
            let start = end.checked_add(gap);
            let range = start.and_then(|start| Some(start..start.checked_add(length)?));
            let range = range
                .filter(|range| range.end <= PAGE_NUMBERS_END)
                .ok_or(PageSetError::Outside { index })?;
            // Cannot overflow: both values are bounded by the size of the address space.
            pages += length;
            if pages > pages_max {
                return Err(PageSetError::TooMany { pages_max });
            }
            end = range.end;
            ranges.push(range);
        }
        Ok(Self(ranges))
    }
}

impl FromIterator<u64> for PageSet {
    /// # Panics
    /// Panics if the pages are not in ascending order.
    fn from_iter<I: IntoIterator<Item = u64>>(pages: I) -> Self {
        let mut set = Self::new();
        pages.into_iter().for_each(|page| set.push(page));
        set
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::Reader;
    use std::collections::BTreeSet;

    fn set(pages: &[u64]) -> PageSet {
        pages.iter().copied().collect()
    }

    fn encoded(set: &PageSet) -> Vec<u8> {
        let mut bytes = Vec::new();
        set.encode(&mut bytes);
        bytes
    }

    fn decoded(bytes: &[u8]) -> Result<PageSet, PageSetError> {
        PageSet::decode(&mut Reader::new(bytes), 1000)
    }

    /// Checks 1,000 pairs of random sets against `BTreeSet`.
    #[test]
    fn agrees_with_a_model() {
        let mut seed = 0x2545_f491_4f6c_dd1d_u64;
        println!("seed {seed:#x}");
        let mut random = move || {
            seed ^= seed << 13;
            seed ^= seed >> 7;
            seed ^= seed << 17;
            seed
        };
        for _ in 0..1000 {
            let [(one, left), (other, right)] = std::array::from_fn(|_| {
                let dense = random() % 8 + 1;
                let model: BTreeSet<u64> = (0..64).filter(|_| random() % 8 < dense).collect();
                (model.iter().copied().collect::<PageSet>(), model)
            });
            let same = |set: PageSet, model: BTreeSet<u64>| {
                assert!(set.pages().eq(model.iter().copied()));
                assert_eq!(
                    set,
                    model.iter().copied().collect(),
                    "the set is not canonical"
                );
                assert_eq!(set.count(), model.len() as u64);
                assert_eq!(decoded(&encoded(&set)), Ok(set));
            };
            same(one.union(&other), &left | &right);
            same(one.intersection(&other), &left & &right);
            same(one.difference(&other), &left - &right);
            assert_eq!(one.covers(&other), left.is_superset(&right));
            for page in 0..64 {
                let below = left.range(..page).count() as u64;
                assert_eq!(one.rank(page), left.contains(&page).then_some(below));
            }
        }
    }

    #[test]
    fn rejects_non_canonical_encoding() {
        let good = encoded(&set(&[1, 2, 9]));
        assert_eq!(good, [2, 1, 2, 6, 1]);
        assert_eq!(
            decoded(&[2, 1, 2, 0, 1]),
            Err(PageSetError::NotCanonical { index: 1 })
        );
        assert_eq!(
            decoded(&[1, 1, 0]),
            Err(PageSetError::NotCanonical { index: 0 })
        );
        assert_eq!(decoded(&good[..4]), Err(Malformed::Truncated.into()));
        let mut far = vec![1];
        put_number(&mut far, u64::MAX);
        put_number(&mut far, 2);
        assert_eq!(decoded(&far), Err(PageSetError::Outside { index: 0 }));
        let mut many = vec![1, 0];
        put_number(&mut many, 1001);
        assert_eq!(
            decoded(&many),
            Err(PageSetError::TooMany { pages_max: 1000 })
        );
    }
}
