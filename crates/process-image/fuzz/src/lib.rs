//! The bodies of the fuzz targets. The `hostile` test of `process-image` includes this file and runs it on the corpus,
//! so the code is also exercised without a fuzzer.

/// Builds images and deltas with valid checksums and arbitrary contents.
pub mod forge;
/// Invariants that every decoded value must satisfy, implemented independently of the crate's own checks.
pub mod rules;

use std::io::Cursor;

use process_image::entry_plan::{InitialMemory, plan};
use process_image::layout::{PAGE, REGION_START};
use process_image::{
    Bounds, Delta, DeltaError, DeltaLimits, ImageError, ImageHeader, ImageWriter, Mapping,
    MappingTable, PageSet, Protection,
};

/// Maximum number of pages in an image, and of changed pages in a delta.
pub const PAGES_MAX: u64 = 64;

/// Maximum size of a delta's body in bytes.
pub const BODY_BYTES_MAX: u64 = 1 << 20;

/// Returns the bounds of a small engine, which accept the golden files.
pub fn bounds() -> Bounds {
    Bounds {
        segments: std::iter::once(0x40_0000..0x44_0000).collect(),
        code: REGION_START + (512 << 12)..REGION_START + (1024 << 12),
        mappings_max: 1024,
    }
}

/// Returns the mappings and pages that deltas are applied to. The golden delta applies to them.
pub fn parent() -> (MappingTable, PageSet) {
    let mapping = |start: u64, pages: u64, bits| Mapping {
        start,
        end: start + pages * PAGE as u64,
        protection: Protection::from_bits(bits).expect("a protection"),
    };
    let region = |page: u64, bits| mapping(REGION_START + page * PAGE as u64, 4, bits);
    let mappings = vec![
        mapping(0x40_0000, 1, 3),
        mapping(0x40_2000, 2, 3),
        region(0, 1),
        region(8, 0),
        region(512, 7),
    ];
    let table = MappingTable::check(mappings, &bounds()).expect("good mappings");
    let first = REGION_START / PAGE as u64;
    let pages = [0, 1, 2, 9, 512].map(|page| first + page);
    (table, [0x402].into_iter().chain(pages).collect())
}

/// Decodes `data` as an image three ways: unchanged, with corrected checksums, and as the tables of an image. Returns
/// how many of the headers were accepted.
pub fn image(data: &[u8]) -> usize {
    let mut signed = data.to_vec();
    forge::sign_image(&mut signed);
    let of_tables = forge::image(data, &[]);
    [data, &signed, &of_tables]
        .into_iter()
        .filter(|bytes| read_image(bytes).is_ok())
        .count()
}

/// Decodes a header and checks the invariants. Invalid pages are not an error, because callers verify pages later, or
/// never if they only map them.
pub fn read_image(bytes: &[u8]) -> Result<ImageHeader, ImageError> {
    let mut reader = bytes;
    let header = ImageHeader::read(&mut reader, &bounds(), PAGES_MAX)?;
    let (mappings, present) = (header.table().mappings(), header.present());
    rules::mappings(mappings, &bounds());
    rules::pages(present, PAGES_MAX);
    rules::mapped(mappings, present);
    rules::offsets(&header, (bytes.len() - reader.len()) as u64);
    rules::plan_for_new_process(&header, &plan(&header, InitialMemory::Program), &bounds());
    let (table, pages) = parent();
    for same in [PageSet::new(), pages.intersection(present)] {
        let ground = InitialMemory::Process {
            table: &table,
            present: &pages,
            same: &same,
        };
        rules::steps(&header, &plan(&header, ground), &bounds());
    }
    let contents = reader;
    if header.verify_pages(&mut reader).is_ok() {
        assert!(reader.is_empty(), "data follows the last page");
        assert!(
            reencode_image(&header, contents) == bytes,
            "the image encoding is not canonical"
        );
    }
    Ok(header)
}

/// Re-encodes an image.
fn reencode_image(header: &ImageHeader, pages: &[u8]) -> Vec<u8> {
    let (table, present) = (header.table().clone(), header.present().clone());
    let out = Cursor::new(Vec::new());
    let mut writer = ImageWriter::new(out, header.engine(), header.state(), table, present)
        .expect("a decoded header is valid");
    writer.write(pages).expect("in-memory write");
    writer.finish().expect("in-memory write").1.into_inner()
}

/// Decodes `data` as a delta four ways: unchanged, with a corrected checksum, as a full body, and as a sparse body
/// whose expanded length is in the first two bytes. Returns how many were accepted.
pub fn delta(data: &[u8]) -> usize {
    let mut signed = data.to_vec();
    forge::sign_delta(&mut signed);
    let of_body = forge::delta(data);
    let (length, sparse) = data.split_at(data.len().min(2));
    let length = length
        .iter()
        .rev()
        .fold(0, |sum, byte| sum << 8 | u64::from(*byte));
    let of_sparse_body = forge::sparse_delta(length, sparse);
    [data, &signed, &of_body, &of_sparse_body]
        .into_iter()
        .filter(|bytes| read_delta(bytes).is_ok())
        .count()
}

/// Decodes a delta, applies it to [`parent`], and checks the invariants.
pub fn read_delta(bytes: &[u8]) -> Result<Delta, DeltaError> {
    let limits = DeltaLimits {
        body_bytes_max: BODY_BYTES_MAX,
        pages_max: PAGES_MAX,
    };
    let delta = Delta::decode(bytes, &limits, &bounds())?;
    rules::delta(&delta, &bounds(), PAGES_MAX);
    let again = Delta::decode(&delta.encode(), &limits, &bounds());
    assert!(
        again.as_ref() == Ok(&delta),
        "the delta does not round-trip"
    );
    let (table, present) = parent();
    if let Ok((after, pages)) = delta.apply(&table, &present, &bounds()) {
        rules::mappings(after.mappings(), &bounds());
        rules::mapped(after.mappings(), &pages);
        rules::successor(&delta, &present, &pages);
    }
    Ok(delta)
}
