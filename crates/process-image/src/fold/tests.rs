//! Tests for folding and restoring chains of deltas.

use std::io::Write as _;

use super::*;
use crate::delta::{DeltaLimits, pack, parts};
use crate::testing::{ENGINE, Random, TestState, bounds, image_of, whole_image};

fn file(bytes: &[u8]) -> File {
    let mut file = tempfile::tempfile().expect("a temporary file");
    file.write_all(bytes).expect("write succeeds");
    file
}

/// Applies `deltas` to `base` in order and passes the result to `end`.
fn fold<T>(
    base: &TestState,
    deltas: &[(StateId, Delta)],
    end: impl FnOnce(DeltaFolder<'_>, &ImageHeader, &File) -> Result<T, ImageError>,
) -> Result<T, FoldError> {
    let (header, bytes) = base.image();
    let (image, bounds) = (file(&bytes), bounds());
    let mut folding = DeltaFolder::new(&header, &image, &bounds);
    for (state, delta) in deltas {
        folding.add(*state, delta.clone())?;
    }
    Ok(end(folding, &header, &image)?)
}

fn folded(base: &TestState, deltas: &[(StateId, Delta)]) -> Result<Vec<u8>, FoldError> {
    fold(base, deltas, |folding, header, image| {
        Ok(whole_image(folding, header, image))
    })
}

/// For 200 chains of up to eight random states, the folded image equals the last state's image byte for byte.
#[test]
fn a_folded_image_is_the_image_of_the_last_state() {
    let mut random = Random(0x853c_49e6_748f_ea9b);
    println!("seed {:#x}", random.0);
    for _ in 0..200 {
        let base = TestState::random(&mut random, 0);
        let (mut last, mut deltas) = (base.clone(), Vec::new());
        for id in 1..=random.below(8) as u8 {
            let next = last.successor(&mut random, id);
            deltas.push((next.id, last.delta_to(&next)));
            last = next;
        }
        assert_eq!(
            folded(&base, &deltas).expect("a good chain"),
            last.image().1
        );
        // The squashed delta must produce the same image.
        let one = fold(&base, &deltas, |folding, _, _| folding.squash()).expect("a good chain");
        assert_eq!(
            folded(&base, &[(last.id, one)]).expect("a good chain"),
            last.image().1
        );
    }
}

#[test]
fn tokens_fold_like_their_deltas() {
    for seed in 1..=100 {
        let mut random = Random(seed);
        let mut last = TestState::random(&mut random, 0);
        let (header, bytes) = last.image();
        let image = file(&bytes);
        let bounds = bounds();
        let mut folder = DeltaFolder::new(&header, &image, &bounds);
        for id in 1..6 {
            let next = last.successor(&mut random, id);
            let delta = last.delta_to(&next);
            if random.below(3) == 0 {
                folder.add(next.id, delta).unwrap();
            } else {
                let streams = TokenDelta::streams_of(&delta.encode()).unwrap();
                folder
                    .add_tokens(next.id, TokenDelta(streams.each_ref().map(Vec::as_slice)))
                    .unwrap();
            }
            last = next;
        }
        assert!(
            whole_image(folder, &header, &image) == last.image().1,
            "seed {seed}"
        );
    }
}

/// A dropped page that reappears starts from zeros, not from the original image's contents.
#[test]
fn recreated_page_starts_from_zeros() {
    let mut random = Random(3);
    let first = TestState::random(&mut random, 0);
    let page = *first.pages.keys().next().expect("a page");
    let mut second = TestState {
        id: StateId([1; 32]),
        ..first.clone()
    };
    second.pages.remove(&page);
    let mut third = TestState {
        id: StateId([2; 32]),
        ..second.clone()
    };
    third.pages.insert(page, vec![9; PAGE]);
    let deltas = [
        (second.id, first.delta_to(&second)),
        (third.id, second.delta_to(&third)),
    ];
    assert_eq!(
        folded(&first, &deltas).expect("a good chain"),
        third.image().1
    );
}

/// If each run allocates a large array and frees the previous one, folding needs memory for at most two of them.
#[test]
fn dropped_pages_use_no_memory() {
    const PAGES: usize = 16;
    let mut random = Random(11);
    let mut base = TestState::random(&mut random, 0);
    base.pages.clear();
    let free: Vec<u64> = base.table.pages().into_iter().flatten().collect();
    let (header, bytes) = base.image();
    let (image, bounds) = (file(&bytes), bounds());
    let mut folding = DeltaFolder::new(&header, &image, &bounds);
    let mut last = base;
    for id in 1..100 {
        let mut next = TestState {
            id: StateId([id; 32]),
            ..last.clone()
        };
        let (old, new) = match id % 2 {
            0 => (&free[..PAGES], &free[PAGES..2 * PAGES]),
            _ => (&free[PAGES..2 * PAGES], &free[..PAGES]),
        };
        old.iter().for_each(|page| drop(next.pages.remove(page)));
        next.pages
            .extend(new.iter().map(|page| (*page, vec![id; PAGE])));
        folding
            .add(next.id, last.delta_to(&next))
            .expect("the delta applies");
        assert!(folding.memory_bytes() <= 2 * (PAGES * PAGE) as u64);
        last = next;
    }
    assert!(whole_image(folding, &header, &image) == last.image().1);
}

#[test]
fn a_delta_of_another_chain_or_engine_is_refused() {
    let mut random = Random(5);
    let base = TestState::random(&mut random, 0);
    let next = base.successor(&mut random, 1);
    let good = base.delta_to(&next);
    let foreign = Delta {
        parent: StateId([9; 32]),
        ..good.clone()
    };
    assert!(matches!(
        folded(&base, &[(next.id, foreign)]),
        Err(FoldError::Chain { .. })
    ));
    let foreign = Delta {
        engine: EngineId([1; 32]),
        ..good.clone()
    };
    assert!(matches!(
        folded(&base, &[(next.id, foreign)]),
        Err(FoldError::Engine {
            expected: ENGINE,
            ..
        })
    ));
    assert!(matches!(
        folded(&base, &[(next.id, good.clone()), (next.id, good)]),
        Err(FoldError::Chain { .. })
    ));
}

#[test]
fn rejects_truncated_image() {
    let base = TestState::random(&mut Random(5), 0);
    let mut next = TestState {
        id: StateId([1; 32]),
        ..base.clone()
    };
    let last = next.pages.values_mut().next_back().expect("a page");
    last.fill(9);
    let (header, bytes) = base.image();
    let cut = file(&bytes[..bytes.len() - 1]);
    let bounds = bounds();
    let added = DeltaFolder::new(&header, &cut, &bounds).add(next.id, base.delta_to(&next));
    assert!(matches!(added, Err(FoldError::Image(ImageError::Io(_)))));
}

const LIMITS: DeltaLimits = DeltaLimits {
    body_bytes_max: 1 << 20,
    pages_max: 100,
};

/// Encodes a delta in the multi-frame format of large deltas, but with only five pages per part.
fn in_parts(delta: &Delta) -> Vec<u8> {
    let bytes = delta
        .encode_parts(delta.xor.chunks(5 * PAGE).map(pack).collect())
        .bytes;
    assert!(parts::split(&bytes, &LIMITS, &bounds()).is_some());
    // The single-stream decoder must give the same result.
    assert_eq!(
        Delta::decode(&bytes, &LIMITS, &bounds()).as_ref(),
        Ok(delta)
    );
    bytes
}

fn restored(base: &TestState, deltas: &[(StateId, Vec<u8>)]) -> Result<Vec<u8>, FoldError> {
    let (header, bytes) = base.image();
    let (image, bounds) = (file(&bytes), bounds());
    let mut restoring = StateRestorer::new(DeltaFolder::new(&header, &image, &bounds));
    for (state, bytes) in deltas {
        restoring.add(*state, bytes, &LIMITS)?;
    }
    let folded = restoring.write(file(&[]), Extents::NONE)?;
    Ok(image_of(folded, &header, &image))
}

#[test]
fn restores_mixed_delta_encodings() {
    let mut random = Random(0x5eed_0031);
    for _ in 0..200 {
        let base = TestState::random(&mut random, 0);
        let (mut last, mut deltas) = (base.clone(), Vec::new());
        for id in 1..=random.below(8) as u8 {
            let next = last.successor(&mut random, id);
            let encode = [in_parts, Delta::encode][random.below(2) as usize];
            deltas.push((next.id, encode(&last.delta_to(&next))));
            last = next;
        }
        assert!(restored(&base, &deltas).expect("a good chain") == last.image().1);
    }
}

#[test]
fn rejects_corrupted_multi_frame_delta() {
    let mut random = Random(9);
    let base = TestState::random(&mut random, 0);
    let next = base.successor(&mut random, 1);
    let delta = base.delta_to(&next);
    let good = in_parts(&delta);
    for at in 0..good.len() {
        let mut bad = good.clone();
        bad[at] ^= 1 << random.below(8);
        assert!(restored(&base, &[(next.id, bad)]).is_err(), "byte {at}");
    }
    // Valid checksums, but one page short, one byte short, and one page too long.
    let more = [&delta.xor[..], &[1; PAGE]].concat();
    for xor in [&delta.xor[PAGE..], &delta.xor[1..], &more] {
        let bad = delta
            .encode_parts(xor.chunks(5 * PAGE).map(pack).collect())
            .bytes;
        assert!(restored(&base, &[(next.id, bad)]).is_err());
    }
}
