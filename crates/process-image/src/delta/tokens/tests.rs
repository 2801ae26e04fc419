//! Tests that tokens reproduce their delta exactly, and that their format is stable.

use sha2::{Digest as _, Sha256};

use super::*;
use crate::layout::REGION_START;
use crate::testing::{ENGINE, Random};
use crate::{PageSet, TableChange};

/// A delta whose pages consist of repeated objects with every kind of field, and of gaps.
fn heap_like(random: &mut Random, pages: u64) -> Delta {
    let first = REGION_START / PAGE as u64 + (1 << 20);
    let mut words = Vec::new();
    while words.len() < pages as usize * PAGE_WORDS {
        let fields: Vec<u64> = (0..=random.below(6)).map(|_| random.below(10)).collect();
        for object in 0..random.below(30) {
            for field in &fields {
                let address = first * PAGE as u64 + words.len() as u64 * 8;
                words.push(match field {
                    0 => 0,
                    1 => REGION_START + 4097,
                    2 => REGION_START + 1 + 72 * random.below(20),
                    3 => address + 33,
                    4 => address + 1 - 8 * random.below(5000),
                    5 => REGION_START + random.below(1 << 43),
                    6 => object << 32,
                    7 => random.below(u64::MAX) << 32,
                    _ => random.below(u64::MAX) >> random.below(64),
                });
            }
        }
        words.resize(
            words.len() + (random.below(2000) >> random.below(4)) as usize,
            0,
        );
    }
    let mut xor = words
        .into_iter()
        .map(u64::to_le_bytes)
        .collect::<Vec<_>>()
        .into_flattened();
    xor.truncate(pages as usize * PAGE);
    Delta {
        engine: ENGINE,
        parent: StateId([1; 32]),
        table: TableChange::default(),
        dropped: PageSet::from_iter([first - 1]),
        changed: (0..pages).map(|index| first + index + index / 50).collect(),
        xor,
    }
}

fn encode(streams: &[Vec<u8>; TOKEN_STREAMS]) -> Result<Vec<u8>, DeltaError> {
    TokenDelta(streams.each_ref().map(Vec::as_slice)).encode()
}

#[test]
fn tokens_reproduce_the_encoded_delta() {
    for (seed, pages) in (1..).zip((0..40).chain([1024, 1025])) {
        let encoded = heap_like(&mut Random(seed), pages).encode();
        let streams = TokenDelta::streams_of(&encoded).unwrap_or_else(|| panic!("seed {seed}"));
        assert!(encode(&streams) == Ok(encoded), "seed {seed}");
    }
}

#[test]
fn tokens_keep_the_frames_of_a_parallel_capture() {
    let delta = heap_like(&mut Random(1), 1100);
    let encoded = delta
        .encode_parts(delta.xor.chunks(300 * PAGE).map(pack).collect())
        .bytes;
    assert!(encode(&TokenDelta::streams_of(&encoded).unwrap()) == Ok(encoded));
}

#[test]
fn a_truncated_delta_gets_no_tokens() {
    for pages in [2, 1025] {
        let encoded = heap_like(&mut Random(1), pages).encode();
        assert!(TokenDelta::streams_of(&encoded[..encoded.len() - 1]).is_none());
    }
}

#[test]
fn every_stream_must_have_its_exact_length() {
    let streams = TokenDelta::streams_of(&heap_like(&mut Random(1), 40).encode()).unwrap();
    for (index, stream) in streams.iter().enumerate() {
        for length in [0, stream.len() - 1, stream.len() + 1] {
            let mut altered = streams.clone();
            altered[index].resize(length, 0);
            assert!(
                encode(&altered).is_err(),
                "stream {index} with {length} bytes"
            );
        }
    }
}

#[test]
fn tokens_and_compressed_bytes_are_stable() {
    let mut tokens = Sha256::new();
    let mut deltas = Sha256::new();
    // zstd chooses its parameters by the size of the input.
    for pages in [2, 40, 300, 1000, 1100] {
        let encoded = heap_like(&mut Random(7), pages).encode();
        tokens.update(TokenDelta::streams_of(&encoded).unwrap().concat());
        deltas.update(encoded);
    }
    assert_eq!(
        format!("{:x}", tokens.finalize()),
        "9dcd7e82b4b2d1418c533d6c8af33d2aa5b5d5524c3c26ce17867e3939379ff3"
    );
    assert_eq!(
        format!("{:x}", deltas.finalize()),
        "ecef27e394525598ce25daf940f9e261d641d0e0f7fc35d77cec3e5863a7cff2",
        "zstd's output has changed, so exports of packed histories would get new heap ids"
    );
}
