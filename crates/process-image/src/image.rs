//! The image file format, which stores a complete state.

use std::io::{self, Read, Seek, SeekFrom, Write};

use sha2::{Digest, Sha256};

use crate::codec::{Malformed, Reader};
use crate::ids::{EngineId, StateId};
use crate::layout::PAGE;
use crate::mapping_table::{Bounds, MappingError, MappingTable, decode_mappings, encode_mappings};
use crate::page_set::{PageSet, PageSetError};

const MAGIC: [u8; 8] = *b"mcpv8img";
const VERSION: u32 = 1;
const FIXED_BYTES: usize = 8 + 4 + 4 + 32 + 32 + 32 + 8;
const DIGEST_BYTES: usize = 32;
/// Maximum header size. It fits the largest possible mapping table plus one range per page of a 1 GiB image.
const HEADER_BYTES_MAX: usize = 4 << 20;

/// An image's metadata: everything except the page contents.
///
/// The file format, with little-endian integers:
///
/// | offset | bytes | content |
/// |---|---|---|
/// | 0 | 8 | `mcpv8img` |
/// | 8 | 4 | version, 1 |
/// | 12 | 4 | length of the header in pages, *h* |
/// | 16 | 32 | engine id |
/// | 48 | 32 | state id |
/// | 80 | 32 | SHA-256 of all pages |
/// | 112 | 8 | length of the tables |
/// | 120 | | the tables: mappings and present pages, as shortest-form LEB128 integers |
/// | | 32 | SHA-256 of all preceding bytes |
/// | | | zero padding up to 4,096 × *h* |
/// | 4,096 × *h* | | the pages in ascending order |
///
/// The padding keeps the pages aligned in the file, so they can be memory-mapped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageHeader {
    engine: EngineId,
    state: StateId,
    table: MappingTable,
    present: PageSet,
    pages_digest: [u8; 32],
    /// Pages that a process maps from the file. Absent pages among them are holes in the file. Empty for stored images.
    mapped: PageSet,
    /// For each range of `present`, the number of pages between the header and that range in the file.
    ranks: Vec<u64>,
    header_pages: u32,
}

/// An error while reading or writing an image.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// Reading or writing the file failed.
    #[error("cannot read or write the image")]
    Io(#[from] io::Error),
    /// The file does not start with the image magic number.
    #[error("not an image file")]
    Magic,
    /// The format version is not supported.
    #[error("unsupported image format {version}; this build reads format {VERSION}")]
    Version {
        /// The version in the header.
        version: u32,
    },
    /// The header length is zero, exceeds the limit, or does not match the length of the tables.
    #[error("the image header has an invalid length")]
    HeaderLength,
    /// The header's checksum does not match, or its padding is not zero.
    #[error("the checksum of the image's header is wrong")]
    HeaderChecksum,
    /// The checksum of the pages does not match.
    #[error("the checksum of the pages is wrong")]
    PagesChecksum,
    /// Extra data follows the last page.
    #[error("the image contains more than the header says")]
    Trailing,
    /// The tables are malformed.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The mappings are invalid.
    #[error(transparent)]
    Mappings(#[from] MappingError),
    /// The page set is invalid.
    #[error(transparent)]
    Pages(#[from] PageSetError),
    /// A page is outside all mappings.
    #[error("page {page:#x} is not mapped")]
    Unmapped {
        /// The page number.
        page: u64,
    },
}

impl ImageHeader {
    fn new(
        engine: EngineId,
        state: StateId,
        table: MappingTable,
        present: PageSet,
    ) -> Result<Self, ImageError> {
        if let Some(page) = table.first_unmapped(&present) {
            return Err(ImageError::Unmapped { page });
        }
        let mut rank = 0;
        let ranks = present.ranges().iter().map(|range| {
            rank += range.end - range.start;
            rank - (range.end - range.start)
        });
        Ok(Self {
            engine,
            state,
            table,
            ranks: ranks.collect(),
            present,
            mapped: PageSet::new(),
            pages_digest: [0; 32],
            header_pages: 0,
        })
    }

    /// Creates a header and computes its length, which fixes the file offset of each page.
    pub(crate) fn laid_out(
        engine: EngineId,
        state: StateId,
        table: MappingTable,
        present: PageSet,
    ) -> Result<Self, ImageError> {
        let mut header = Self::new(engine, state, table, present)?;
        let bytes = FIXED_BYTES + header.tables().len() + DIGEST_BYTES;
        if bytes > HEADER_BYTES_MAX {
            return Err(ImageError::HeaderLength);
        }
        header.header_pages = bytes.div_ceil(PAGE) as u32;
        Ok(header)
    }

    /// Adjusts the file layout so that `mapped` can be memory-mapped. Each range of `mapped` must start at a present
    /// page.
    pub(crate) fn with_mapped(mut self, mapped: PageSet) -> Self {
        let holes = mapped.difference(&self.present);
        let (mut holes, mut passed) = (holes.ranges().iter().peekable(), 0);
        for (range, rank) in self.present.ranges().iter().zip(&mut self.ranks) {
            while let Some(hole) = holes.next_if(|hole| hole.start < range.start) {
                passed += hole.end - hole.start;
            }
            *rank += passed;
        }
        Self { mapped, ..self }
    }

    /// Returns the pages that a process maps from the file instead of reading.
    pub fn mapped(&self) -> &PageSet {
        &self.mapped
    }

    /// Returns the [mapped](Self::mapped) pages that hold compiled code.
    pub fn mapped_code(&self) -> PageSet {
        let code = self.table().pages_with(crate::Protection::CODE);
        self.mapped.intersection(&code)
    }

    /// Returns the pages that have an offset in the file: the present pages and the holes within mapped ranges.
    pub fn in_file(&self) -> PageSet {
        self.present.union(&self.mapped)
    }

    /// Returns a copy with a different engine id. A base image's own header can only identify the executable, because
    /// the engine id is a hash that includes the image.
    #[must_use]
    pub fn with_engine(&self, engine: EngineId) -> Self {
        Self {
            engine,
            ..self.clone()
        }
    }

    /// Returns the engine that the state belongs to.
    pub fn engine(&self) -> EngineId {
        self.engine
    }

    /// Returns the state's id.
    pub fn state(&self) -> StateId {
        self.state
    }

    /// Returns the mapping table.
    pub fn table(&self) -> &MappingTable {
        &self.table
    }

    /// Returns the pages that the image contains.
    pub fn present(&self) -> &PageSet {
        &self.present
    }

    /// Returns the file's length in bytes.
    pub fn file_bytes(&self) -> u64 {
        (u64::from(self.header_pages) + self.in_file().count()) * PAGE as u64
    }

    /// Returns a page's byte offset in the file, or `None` if the page is absent.
    pub fn offset_of(&self, page: u64) -> Option<u64> {
        let ranges = self.present.ranges();
        let index = ranges.partition_point(|range| range.end <= page);
        let range = ranges.get(index).filter(|range| range.start <= page)?;
        let rank = self.ranks[index] + (page - range.start);
        Some((u64::from(self.header_pages) + rank) * PAGE as u64)
    }

    /// Converts memory page numbers to page numbers within the file.
    ///
    /// # Panics
    /// Panics if a page is not [in the file](Self::in_file).
    pub fn file_pages_of(&self, pages: &PageSet) -> PageSet {
        let (all, mut places) = (self.in_file(), PageSet::new());
        let (mut all, mut passed) = (all.ranges().iter().peekable(), u64::from(self.header_pages));
        for range in pages.ranges() {
            while let Some(before) = all.next_if(|it| it.end < range.end) {
                passed += before.end - before.start;
            }
            let around = all.peek().filter(|it| it.start <= range.start);
            let start = passed + range.start - around.expect("the page is in the file").start;
            places.push_range(start..start + range.end - range.start);
        }
        places
    }

    fn tables(&self) -> Vec<u8> {
        let mut tables = Vec::new();
        encode_mappings(self.table.mappings(), &mut tables);
        self.present.encode(&mut tables);
        tables
    }

    /// Encodes the header, including its zero padding.
    fn encode(&self) -> Vec<u8> {
        let tables = self.tables();
        let mut bytes = Vec::with_capacity(self.header_pages as usize * PAGE);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&VERSION.to_le_bytes());
        bytes.extend_from_slice(&self.header_pages.to_le_bytes());
        bytes.extend_from_slice(&self.engine.0);
        bytes.extend_from_slice(&self.state.0);
        bytes.extend_from_slice(&self.pages_digest);
        bytes.extend_from_slice(&(tables.len() as u64).to_le_bytes());
        bytes.extend_from_slice(&tables);
        let digest = Sha256::digest(&bytes);
        bytes.extend_from_slice(&digest);
        bytes.resize(self.header_pages as usize * PAGE, 0);
        bytes
    }

    /// Reads and validates a header, leaving `reader` at the first page. Use [`Self::verify_pages`] to check the pages.
    ///
    /// # Errors
    /// Fails if the header is unreadable, malformed or corrupt, violates `bounds`, or lists more than `pages_max`
    /// pages.
    pub fn read(
        reader: &mut impl Read,
        bounds: &Bounds,
        pages_max: u64,
    ) -> Result<Self, ImageError> {
        let mut bytes = vec![0; PAGE];
        reader.read_exact(&mut bytes)?;
        let mut fixed = Reader::new(&bytes);
        if fixed.array()? != MAGIC {
            return Err(ImageError::Magic);
        }
        let version = u32::from_le_bytes(fixed.array()?);
        if version != VERSION {
            return Err(ImageError::Version { version });
        }
        let header_pages = u32::from_le_bytes(fixed.array()?);
        let header_bytes = header_pages as usize * PAGE;
        if header_pages == 0 || header_bytes > HEADER_BYTES_MAX {
            return Err(ImageError::HeaderLength);
        }
        let (engine, state) = (EngineId(fixed.array()?), StateId(fixed.array()?));
        let pages_digest = fixed.array()?;
        let tables_bytes = u64::from_le_bytes(fixed.array()?);
        let used = tables_bytes.saturating_add((FIXED_BYTES + DIGEST_BYTES) as u64);
        if used.div_ceil(PAGE as u64) != u64::from(header_pages) {
            return Err(ImageError::HeaderLength);
        }
        bytes.resize(header_bytes, 0);
        reader.read_exact(&mut bytes[PAGE..])?;
        let (used, zeros) = bytes.split_at(used as usize);
        let (summed, digest) = used.split_at(used.len() - DIGEST_BYTES);
        if Sha256::digest(summed).as_slice() != digest || zeros.iter().any(|byte| *byte != 0) {
            return Err(ImageError::HeaderChecksum);
        }
        let mut tables = Reader::new(&summed[FIXED_BYTES..]);
        let mappings = decode_mappings(&mut tables, bounds.mappings_max)?;
        let table = MappingTable::check(mappings, bounds)?;
        let present = PageSet::decode(&mut tables, pages_max)?;
        tables.end()?;
        let header = Self::new(engine, state, table, present)?;
        Ok(Self {
            pages_digest,
            header_pages,
            ..header
        })
    }

    /// Reads all pages and verifies their checksum.
    ///
    /// # Errors
    /// Fails if the pages are unreadable, truncated or corrupt, or are followed by extra data.
    pub fn verify_pages(&self, reader: &mut impl Read) -> Result<(), ImageError> {
        let mut digest = Sha256::new();
        let bytes = self.present.count() * PAGE as u64;
        let copied = io::copy(&mut reader.take(bytes), &mut digest)?;
        if copied != bytes {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        if digest.finalize().as_slice() != self.pages_digest {
            return Err(ImageError::PagesChecksum);
        }
        match reader.read(&mut [0; 1])? {
            0 => Ok(()),
            _ => Err(ImageError::Trailing),
        }
    }
}

/// Writes an image page by page. The header is written last, so an incomplete file is never a valid image.
pub struct ImageWriter<W> {
    out: W,
    header: ImageHeader,
    digest: Sha256,
    written: u64,
}

impl<W: Write + Seek> ImageWriter<W> {
    /// Starts an image that will contain the pages in `present`.
    ///
    /// # Errors
    /// Fails if a page is not mapped, the tables are too large, or seeking in `out` fails.
    pub fn new(
        mut out: W,
        engine: EngineId,
        state: StateId,
        table: MappingTable,
        present: PageSet,
    ) -> Result<Self, ImageError> {
        let header = ImageHeader::laid_out(engine, state, table, present)?;
        out.seek(SeekFrom::Start(
            u64::from(header.header_pages) * PAGE as u64,
        ))?;
        Ok(Self {
            out,
            header,
            digest: Sha256::new(),
            written: 0,
        })
    }

    /// Returns the pages that the image must contain.
    pub fn present(&self) -> &PageSet {
        &self.header.present
    }

    /// Appends whole pages, which must come in ascending order.
    ///
    /// # Errors
    /// Fails if the output cannot be written.
    pub fn write(&mut self, pages: &[u8]) -> Result<(), ImageError> {
        assert!(
            pages.len().is_multiple_of(PAGE),
            "{} bytes is not a whole number of pages",
            pages.len()
        );
        self.written += (pages.len() / PAGE) as u64;
        self.digest.update(pages);
        Ok(self.out.write_all(pages)?)
    }

    /// Writes the header and returns it with the output.
    ///
    /// # Errors
    /// Fails if the output cannot be written.
    ///
    /// # Panics
    /// Panics if the number of pages written differs from the number declared.
    pub fn finish(mut self) -> Result<(ImageHeader, W), ImageError> {
        let promised = self.header.present.count();
        assert!(
            self.written == promised,
            "wrote {} pages, expected {promised}",
            self.written
        );
        self.header.pages_digest = self.digest.finalize().into();
        self.out.seek(SeekFrom::Start(0))?;
        self.out.write_all(&self.header.encode())?;
        self.out.flush()?;
        Ok((self.header, self.out))
    }
}

#[cfg(test)]
mod tests;
