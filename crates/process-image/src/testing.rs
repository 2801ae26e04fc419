//! Test fixtures: random states, the deltas between them, and live processes.

pub mod live;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Cursor;
use std::os::unix::fs::FileExt as _;

use crate::fold::{DeltaFolder, FoldedState};
use crate::layout::{PAGE, REGION_START};
use crate::{
    Bounds, Delta, EngineId, ImageHeader, ImageWriter, Mapping, MappingTable, PageSet, Protection,
    StateId, TableChange,
};

pub const ENGINE: EngineId = EngineId([7; 32]);

pub fn bounds() -> Bounds {
    Bounds {
        segments: std::iter::once(0x40_0000..0x44_0000).collect(),
        code: REGION_START + (512 << 12)..REGION_START + (1024 << 12),
        mappings_max: 64,
    }
}

pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }
}

/// Builds the complete image of a folded state, taking the unchanged pages from the original image.
pub fn whole_image(folding: DeltaFolder<'_>, before: &ImageHeader, image: &File) -> Vec<u8> {
    let folded = folding
        .write(
            tempfile::tempfile().expect("a temporary file"),
            crate::Extents::NONE,
        )
        .expect("write succeeds");
    image_of(folded, before, image)
}

/// Like `whole_image`, for a state that has already been written to a file.
pub fn image_of(folded: FoldedState, before: &ImageHeader, image: &File) -> Vec<u8> {
    let header = folded.header;
    let (table, present) = (header.table().clone(), header.present().clone());
    let out = Cursor::new(Vec::new());
    let mut writer = ImageWriter::new(out, header.engine(), header.state(), table, present)
        .expect("a valid state");
    for page in header.present().pages() {
        let (file, header) = match folded.as_before.contains(page) {
            true => (image, before),
            false => (&folded.file, &header),
        };
        let offset = header.offset_of(page).expect("a page of the image");
        let mut bytes = [0; PAGE];
        file.read_exact_at(&mut bytes, offset)
            .expect("the page is in the file");
        writer.write(&bytes).expect("in-memory write");
    }
    writer.finish().expect("in-memory write").1.into_inner()
}

/// A complete state held in memory.
#[derive(Clone, Debug, PartialEq)]
pub struct TestState {
    pub id: StateId,
    pub table: MappingTable,
    pub pages: BTreeMap<u64, Vec<u8>>,
}

impl TestState {
    /// Generates a state with one segment and up to 16 four-page mappings in the first 64 pages of the region.
    pub fn random(random: &mut Random, id: u8) -> Self {
        let page = PAGE as u64;
        let mut mappings = vec![Mapping {
            start: 0x40_0000,
            end: 0x40_4000,
            protection: Protection::READ_WRITE,
        }];
        for slot in 0..16 {
            let bits = [0, 1, 3, 5][random.below(4) as usize];
            if random.below(4) > 0 {
                let start = REGION_START + slot * 4 * page;
                let protection = Protection::from_bits(bits).expect("a protection");
                mappings.push(Mapping {
                    start,
                    end: start + 4 * page,
                    protection,
                });
            }
        }
        let table = MappingTable::check(mappings, &bounds()).expect("good mappings");
        let mut pages = BTreeMap::new();
        for number in table.pages().into_iter().flatten() {
            if random.below(3) > 0 {
                let mut bytes = vec![0; PAGE];
                bytes[random.below(PAGE as u64) as usize] = random.below(255) as u8 + 1;
                pages.insert(number, bytes);
            }
        }
        Self {
            id: StateId([id; 32]),
            table,
            pages,
        }
    }

    /// Generates a random next state that keeps some of this state's pages unchanged.
    pub fn successor(&self, random: &mut Random, id: u8) -> Self {
        let mut next = Self::random(random, id);
        for (page, bytes) in &mut next.pages {
            if let Some(old) = self.pages.get(page)
                && random.below(2) > 0
            {
                bytes.clone_from(old);
            }
        }
        next
    }

    pub fn present(&self) -> PageSet {
        self.pages.keys().copied().collect()
    }

    pub fn delta_to(&self, next: &Self) -> Delta {
        let nothing = vec![0; PAGE];
        let (mut changed, mut xor) = (PageSet::new(), Vec::new());
        for (page, bytes) in &next.pages {
            let old = self.pages.get(page).unwrap_or(&nothing);
            if old != bytes {
                changed.push(*page);
                xor.extend(old.iter().zip(bytes).map(|(old, new)| old ^ new));
            }
        }
        Delta {
            engine: ENGINE,
            parent: self.id,
            table: TableChange::between(&self.table, &next.table),
            dropped: self.present().difference(&next.present()),
            changed,
            xor,
        }
    }

    pub fn image(&self) -> (ImageHeader, Vec<u8>) {
        let out = Cursor::new(Vec::new());
        let (table, present) = (self.table.clone(), self.present());
        let mut writer =
            ImageWriter::new(out, ENGINE, self.id, table, present).expect("mapped pages");
        for bytes in self.pages.values() {
            writer.write(bytes).expect("in-memory write");
        }
        let (header, out) = writer.finish().expect("in-memory write");
        (header, out.into_inner())
    }
}
