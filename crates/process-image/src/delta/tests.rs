//! Tests for encoding, decoding and applying deltas.

use super::*;
use crate::layout::REGION_START;
use crate::mapping_table::Protection;
use crate::testing::{ENGINE, Random, TestState, bounds};

const LIMITS: DeltaLimits = DeltaLimits {
    body_bytes_max: 1 << 20,
    pages_max: 200,
};

fn decode(bytes: &[u8]) -> Result<Delta, DeltaError> {
    Delta::decode(bytes, &LIMITS, &bounds())
}

/// Recomputes the trailing checksum of a modified delta.
fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    let end = bytes.len() - DIGEST_BYTES;
    let digest = Sha256::digest(&bytes[..end]);
    bytes[end..].copy_from_slice(&digest);
    bytes
}

/// A delta with every kind of change: removed and added mappings, a dropped page and a changed page.
fn small() -> Delta {
    let first = REGION_START / PAGE as u64;
    let mut xor = vec![0; PAGE];
    xor[5] = 0x2a;
    Delta {
        engine: ENGINE,
        parent: StateId([1; 32]),
        table: TableChange {
            removed: vec![0, 2],
            added: vec![Mapping {
                start: REGION_START,
                end: REGION_START + 4 * PAGE as u64,
                protection: Protection::READ_WRITE,
            }],
        },
        dropped: [first + 1].into_iter().collect(),
        changed: [first + 3].into_iter().collect(),
        xor,
    }
}

impl Delta {
    fn whole_body(&self) -> Vec<u8> {
        [self.tables(), self.xor.clone()].concat()
    }

    fn sparse_body(&self) -> Vec<u8> {
        let mut body = self.tables();
        put_sparse(&self.xor, &mut body);
        body
    }
}

#[test]
fn delta_round_trips_and_applies() {
    let mut random = Random(0x9e37_79b9_7f4a_7c15);
    println!("seed {:#x}", random.0);
    for _ in 0..300 {
        let parent = TestState::random(&mut random, 1);
        let child = parent.successor(&mut random, 2);
        let delta = parent.delta_to(&child);
        let decoded = decode(&delta.encode()).expect("good bytes");
        assert_eq!(decoded, delta);
        let (table, present) = decoded
            .apply(&parent.table, &parent.present(), &bounds())
            .expect("accepted");
        assert_eq!((&table, &present), (&child.table, &child.present()));
    }
}

/// The format is public, so these bytes must never change.
#[test]
fn golden_bytes_of_a_body() {
    const TABLES: &str = "02000101808080801004030181808080100101838080801001";
    let hex = |bytes: &[u8]| -> String { bytes.iter().map(|it| format!("{it:02x}")).collect() };
    let body = small().whole_body();
    assert_eq!(hex(&body[..body.len() - PAGE]), TABLES);
    let xor = &body[body.len() - PAGE..];
    assert_eq!(xor.iter().position(|byte| *byte == 0x2a), Some(5));

    // No leading zeros, one non-zero word, then zeros to the end of the page.
    let sparse = small().sparse_body();
    let pages = "0001".to_owned() + "00000000002a0000" + "ff0300";
    assert_eq!(hex(&sparse), TABLES.to_owned() + &pages);
    assert_eq!(Delta::memory_bytes(&small().encode()), body.len() as u64);
}

/// This build must read deltas written by earlier builds.
#[test]
fn golden_files_are_read() {
    let (whole, sparse) = (
        include_bytes!("golden.delta"),
        include_bytes!("golden-2.delta"),
    );
    for golden in [&whole[..], &sparse[..]] {
        assert_eq!(decode(golden).expect("good bytes"), small());
    }
    assert_eq!((whole[8], sparse[8]), (1, 2));
}

/// Deltas with more than 4 MiB of page data use the full format instead of the sparse one.
#[test]
fn large_delta_round_trips() {
    let mut random = Random(5);
    let first = REGION_START / PAGE as u64;
    for (pages, version) in [(1024, SPARSE), (1025, WHOLE)] {
        let mut xor = vec![0; pages * PAGE];
        for _ in 0..pages {
            xor[random.below((pages * PAGE) as u64) as usize] = 1 + random.below(255) as u8;
        }
        let large = Delta {
            changed: (first..first + pages as u64).collect(),
            xor,
            ..small()
        };
        let bytes = large.encode();
        assert_eq!(u32::from(bytes[8]), version);
        let limits = DeltaLimits {
            body_bytes_max: 8 << 20,
            pages_max: 2000,
        };
        let decoded = Delta::decode(&bytes, &limits, &bounds()).expect("good bytes");
        assert!(decoded == large, "{pages} pages");
        let (told, whole) = (Delta::memory_bytes(&bytes), large.whole_body().len());
        assert_eq!(told, whole as u64);
    }
}

#[test]
fn sparse_encoding_round_trips_and_rejects_bad_runs() {
    let read = |bytes: &[u8]| decode_sparse(Reader::new(bytes), 32);
    for words in 0..16_u32 {
        // Each bit of `words` selects whether one word is non-zero.
        let pages: Vec<u8> = (0..32).map(|at| (words >> (at / 8) & 1) as u8).collect();
        let mut bytes = Vec::new();
        put_sparse(&pages, &mut bytes);
        assert_eq!(read(&bytes), Ok(pages), "{words:b}");
        assert!(read(&bytes[..bytes.len() - 1]).is_err(), "{words:b}");
        assert!(read(&[&bytes[..], &[0]].concat()).is_err(), "{words:b}");
    }
    // An empty run, which could repeat forever, and two runs that overflow the output.
    for bytes in [&[0, 0, 4, 0][..], &[5, 0], &[4, 1, 0, 0, 0, 0, 0, 0, 0, 0]] {
        assert_eq!(read(bytes), Err(DeltaError::Compression));
    }
}

#[test]
fn detects_any_corrupted_byte() {
    let bytes = small().encode();
    for index in 0..bytes.len() {
        for bit in 0..8 {
            let mut changed = bytes.clone();
            changed[index] ^= 1 << bit;
            assert!(decode(&changed).is_err(), "byte {index}, bit {bit}");
        }
    }
}

#[test]
fn detects_any_truncation() {
    let bytes = small().encode();
    for length in 0..bytes.len() {
        assert!(decode(&bytes[..length]).is_err(), "{length} bytes");
    }
    let longer = [bytes.as_slice(), &[0]].concat();
    assert!(matches!(decode(&longer), Err(DeltaError::Length { .. })));
}

/// A delta forged with a valid checksum must either be rejected or keep its mappings in bounds.
#[test]
fn a_forged_delta_stays_in_bounds() {
    let mut random = Random(11);
    let parent = TestState::random(&mut random, 1);
    let present = parent.present();
    let forge = |bytes: Vec<u8>| {
        let Ok(delta) = decode(&with_checksum(bytes)) else {
            return;
        };
        if let Ok((table, present)) = delta.apply(&parent.table, &present, &bounds()) {
            MappingTable::check(table.mappings().to_vec(), &bounds()).expect("in bounds");
            assert_eq!(table.first_unmapped(&present), None);
        }
    };
    let bytes = small().encode();
    for index in 0..bytes.len() - DIGEST_BYTES {
        for value in [0, 1, 0x7f, 0x80, 0xff] {
            let mut changed = bytes.clone();
            changed[index] = value;
            forge(changed);
        }
    }
    // Also mutate the uncompressed body, which the loop above cannot reach through the compression.
    let (whole, sparse) = (small().whole_body(), small().sparse_body());
    let tables_bytes = whole.len() - PAGE;
    for (version, body, upto) in [
        (WHOLE, &whole, tables_bytes),
        (SPARSE, &sparse, sparse.len()),
    ] {
        for (index, value) in (0..upto).flat_map(|at| (0..=255).map(move |value| (at, value))) {
            let mut changed = body.clone();
            changed[index] = value;
            let packed = zstd::bulk::compress(&changed, 1).expect("compression succeeds");
            let mut bytes = bytes[..HEADER_BYTES - 16].to_vec();
            bytes[8..12].copy_from_slice(&version.to_le_bytes());
            bytes.extend_from_slice(&(whole.len() as u64).to_le_bytes());
            bytes.extend_from_slice(&(packed.len() as u64).to_le_bytes());
            bytes.extend_from_slice(&packed);
            bytes.extend_from_slice(&[0; DIGEST_BYTES]);
            forge(bytes);
        }
    }
}

#[test]
fn checks_limits_before_decompressing() {
    let mut bytes = small().encode();
    bytes[76..84].copy_from_slice(&u64::MAX.to_le_bytes());
    assert_eq!(
        decode(&with_checksum(bytes)),
        Err(DeltaError::TooLarge {
            body_bytes: u64::MAX,
            body_bytes_max: 1 << 20
        })
    );
    let limits = DeltaLimits {
        pages_max: 0,
        ..LIMITS
    };
    assert_eq!(
        Delta::decode(&small().encode(), &limits, &bounds()),
        Err(DeltaError::Pages(PageSetError::TooMany { pages_max: 0 }))
    );
    let mut bytes = small().encode();
    bytes[8] = 3;
    assert_eq!(decode(&bytes), Err(DeltaError::Version { version: 3 }));
}

#[test]
fn rejects_delta_that_does_not_match_parent() {
    let parent = TestState::random(&mut Random(11), 1);
    let none = Delta {
        table: TableChange::default(),
        dropped: PageSet::new(),
        changed: PageSet::new(),
        xor: Vec::new(),
        ..small()
    };
    let apply = |delta: &Delta| delta.apply(&parent.table, &parent.present(), &bounds());
    assert_eq!(apply(&none), Ok((parent.table.clone(), parent.present())));
    let absent = REGION_START / PAGE as u64 + 70;
    let dropped = Delta {
        dropped: [absent].into_iter().collect(),
        ..none.clone()
    };
    assert_eq!(
        apply(&dropped),
        Err(DeltaError::NotDroppable { page: absent })
    );
    let changed = Delta {
        changed: [absent].into_iter().collect(),
        ..none.clone()
    };
    assert_eq!(apply(&changed), Err(DeltaError::Unmapped { page: absent }));
    let table = TableChange {
        removed: vec![60],
        added: Vec::new(),
    };
    assert!(matches!(
        apply(&Delta {
            table,
            ..none.clone()
        }),
        Err(DeltaError::NoSuchMapping { index: 60, .. })
    ));
    let table = TableChange {
        removed: vec![],
        added: parent.table.mappings()[..1].to_vec(),
    };
    assert!(matches!(
        apply(&Delta { table, ..none }),
        Err(DeltaError::Mappings(MappingError::Order { index: 1, .. }))
    ));
}

fn put_sparse(pages: &[u8], bytes: &mut Vec<u8>) {
    let mut encoder = SparseEncoder::default();
    encoder.push(pages);
    bytes.extend(encoder.finish());
}

#[test]
fn sparse_encoding_is_independent_of_chunking() {
    for pattern in 0..=u8::MAX {
        let pages: Vec<u8> = (0..8).flat_map(|bit| [(pattern >> bit) & 1; 8]).collect();
        let mut whole = Vec::new();
        put_sparse(&pages, &mut whole);
        for words in 1..8 {
            let mut encoder = SparseEncoder::default();
            pages
                .chunks(words * 8)
                .for_each(|chunk| encoder.push(chunk));
            assert_eq!(encoder.finish(), whole, "{pattern:#b} in chunks of {words}");
        }
    }
}
