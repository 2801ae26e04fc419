//! Tests of packing and trimming, and builders for their commands.

use std::collections::BTreeSet;
use std::ops::Range;

use cluster::proto::{self, command::Kind};
use cluster::state::{LEVEL_MIN, StateReader};
use proptest::prelude::*;

use super::commands::{commit, create_session, hash, id};
use super::generator::{HISTORY_SESSION_CREATED, LogGenerator, prelude};
use super::harness::StateHarness;
use super::{references, templates};
use crate::rng::SeededRng;

/// The heaps, blobs and session that no other generated command uses.
const HEAPS: Range<u64> = 40..52;
const BLOBS: Range<u64> = 40..44;
const SESSION: u64 = 30;
const OWNER: &str = "historian";

pub fn put_blob(blob: u64) -> Kind {
    Kind::PutBlob(proto::PutBlob {
        hash: hash(blob),
        size: blob,
        in_bucket: true,
        ..proto::PutBlob::default()
    })
}

/// The heaps form a fixed tree, because a real heap id determines its parent.
fn parent_of(heap: u64) -> u64 {
    match heap {
        40 => 0,
        48 => 43,
        _ => heap - 1,
    }
}

pub fn inline_commit(heap: u64) -> proto::CommitHeap {
    proto::CommitHeap {
        session_id: Vec::new(),
        idempotency_key: String::new(),
        ..commit(0, heap, parent_of(heap))
    }
}

fn pack(blob: u64, heaps: &[u64], replaces: Option<u64>) -> Kind {
    Kind::PackHistory(proto::PackHistory {
        blob: hash(blob),
        heaps: heaps.iter().copied().map(id).collect(),
        replaces: replaces.map(hash).unwrap_or_default(),
        absorbed_deltas: Vec::new(),
    })
}

pub fn image(heap_id: Vec<u8>) -> Kind {
    Kind::PutImage(proto::PutImage {
        heap_id,
        blob: hash(40),
        size: 40,
        engine_id: id(0),
        base_heap: Vec::new(),
        for_trim: false,
    })
}

fn trim(heap: u64, fence: u64) -> Kind {
    Kind::TrimHistory(proto::TrimHistory {
        session_id: id(SESSION),
        fence,
        heap_id: id(heap),
        packs: vec![hash(41)],
        contributors: Some(proto::Contributors::of("author")),
        released_ms: 5,
    })
}

fn collect(limit: u32, blobs_before_ms: u64) -> Kind {
    Kind::CollectGarbage(proto::CollectGarbage {
        heaps_before_ms: 10,
        blobs_before_ms,
        limit,
    })
}

/// Leaves heap 42 packed and trimmed, in a sparse pack, and its ancestors collected.
pub fn prelude_commands() -> Vec<Kind> {
    vec![
        Kind::CommitHeap(proto::CommitHeap {
            trimmed_runs: 2,
            ..inline_commit(40)
        }),
        Kind::CommitHeap(inline_commit(41)),
        Kind::CommitHeap(inline_commit(42)),
        Kind::CreateSession(create_session(SESSION, 42)),
        put_blob(40),
        put_blob(41),
        put_blob(42),
        pack(41, &[40], None),
        pack(42, &[40, 41, 42], Some(41)),
        image(id(42)),
        trim(42, HISTORY_SESSION_CREATED),
        collect(10, 0),
    ]
}

pub fn random_command(draws: &mut SeededRng) -> Kind {
    let heap = HEAPS.start + draws.below(HEAPS.end - HEAPS.start);
    let blob = BLOBS.start + draws.below(4);
    match draws.below(16) {
        0 => put_blob(blob),
        1 | 2 => pack(
            blob,
            &[heap, parent_of(heap)],
            Some(BLOBS.start + draws.below(4)),
        ),
        3 | 4 => image(id(heap)),
        5 | 6 => trim(heap, HISTORY_SESSION_CREATED),
        7 => collect(1 + draws.below(3) as u32, u64::MAX),
        8 if draws.once_in(3) => templates::mark(heap, 1),
        8 | 9 => Kind::PutTag(proto::PutTag {
            name: format!("history-{blob}"),
            value: b"1".to_vec(),
            heap_id: id(heap),
            if_version: None,
        }),
        _ => Kind::CommitHeap(inline_commit(heap)),
    }
}

/// Checks that every heap can be restored, and that the blobs' references and the owner's usage match a recount.
pub async fn check(reader: &StateReader) {
    let commit_of = async |heap: &[u8]| reader.commit(heap).await.expect("read the state");
    let mut referenced = Vec::new();
    let mut stored_bytes = 0;
    for heap in HEAPS.map(id) {
        let Some(commit) = commit_of(&heap).await else {
            continue;
        };
        assert_eq!(commit.heap_id, heap);
        assert_eq!(commit.is_packed(), commit.inline_bytes() == 0, "{commit:?}");
        assert_eq!(commit.delta.len() as u64 + commit.packed_delta_bytes, 5);
        let image = reader.image(&heap).await.expect("read the state");
        assert!(image.is_some() || !commit.requires_image(), "{commit:?}");
        let mut ancestors = BTreeSet::from([Vec::new()]);
        let mut next = heap;
        while ancestors.insert(next.clone()) {
            next = commit_of(&next).await.expect("an ancestor").parent;
        }
        assert!(
            next.is_empty() && ancestors.contains(commit.template_heap()),
            "{commit:?}"
        );
        stored_bytes += commit.stored_bytes;
        referenced.extend(image.map(|image| image.blob));
        referenced.extend(commit.packs);
        referenced.push(commit.history_pack);
    }
    for blob in BLOBS.map(hash) {
        let record = reader.blob(&blob).await.expect("read the state");
        let count = referenced.iter().filter(|hash| **hash == blob).count();
        assert_eq!(record.map_or(0, |record| record.references), count as u64);
    }
    let usage = reader.owner(OWNER).await.expect("read the state");
    assert_eq!(usage.stored_bytes, stored_bytes);
}

async fn after_prelude() -> (tempfile::TempDir, StateHarness) {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let mut state = StateHarness::open(directory.path()).expect("open the state");
    state
        .apply(LogGenerator { seed: 1 }.entries(0..prelude().len() as u64 + 1))
        .await;
    (directory, state)
}

async fn apply(state: &mut StateHarness, kind: Kind) {
    let owner = if matches!(kind, Kind::CommitHeap(_)) {
        OWNER
    } else {
        ""
    };
    let command = proto::Command {
        level: LEVEL_MIN,
        owner: owner.to_owned(),
        kind: Some(kind),
        ..proto::Command::default()
    };
    state.apply_command(&command).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pack_releases_only_the_deltas_that_it_absorbs() {
    // A blob's number is also its size.
    const DELTA_BLOB: u64 = 50_000;
    let (_directory, mut state) = after_prelude().await;
    let reader = state.reader.clone();
    apply(&mut state, put_blob(DELTA_BLOB)).await;
    for heap in [43, 44] {
        let commit = proto::CommitHeap {
            delta: Vec::new(),
            delta_blob: hash(DELTA_BLOB),
            ..inline_commit(heap)
        };
        apply(&mut state, Kind::CommitHeap(commit)).await;
    }
    let usage = reader.owner(OWNER).await.unwrap();
    // The first command is repeated, and then a former leader's pack arrives.
    for (blob, absorbed) in [(43, 43), (43, 43), (44, 44)] {
        apply(&mut state, put_blob(blob)).await;
        let pack = proto::PackHistory {
            blob: hash(blob),
            heaps: vec![id(43), id(44)],
            replaces: Vec::new(),
            absorbed_deltas: vec![id(absorbed)],
        };
        let command = proto::Command {
            level: LEVEL_MIN,
            kind: Some(Kind::PackHistory(pack)),
            ..proto::Command::default()
        };
        state.apply_command(&command).await;
        for (heap, expected) in [(43, (Vec::new(), DELTA_BLOB)), (44, (hash(DELTA_BLOB), 0))] {
            let commit = reader.commit(&id(heap)).await.unwrap().unwrap();
            assert_eq!(commit.history_pack, hash(43));
            assert_eq!((commit.delta_blob, commit.packed_delta_bytes), expected);
        }
        let blob = reader.blob(&hash(DELTA_BLOB)).await.unwrap().unwrap();
        assert_eq!((blob.references, blob.is_absorbed), (1, true));
        assert_eq!(reader.owner(OWNER).await.unwrap(), usage);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_packs_and_trims_lose_nothing() {
    let (_directory, mut state) = after_prelude().await;
    let reader = state.reader.clone();
    let commit = async |heap| reader.commit(&id(heap)).await.unwrap();
    let first = commit(42).await.unwrap();
    assert_eq!((first.number, first.trimmed_runs), (5, 4));
    assert_eq!(
        (first.run_parent(), &first.packs[..]),
        (&id(41)[..], &[hash(41)][..])
    );
    assert!(first.contributors.unwrap().contains("author"));
    assert_eq!(commit(40).await, None, "one command collects a chain");
    assert_eq!(reader.sparse_packs(&[], 9).await.unwrap(), [hash(42)]);

    apply(&mut state, Kind::CommitHeap(inline_commit(43))).await;
    let before = state.hash();
    for (why, refused) in [
        ("the blob is not durable", pack(43, &[43], None)),
        ("there is no image", trim(43, HISTORY_SESSION_CREATED)),
        ("the trim is repeated", trim(42, HISTORY_SESSION_CREATED)),
        (
            "the commit is repeated",
            Kind::CommitHeap(inline_commit(42)),
        ),
    ] {
        apply(&mut state, refused).await;
        assert_eq!(state.hash(), before, "{why}");
    }
    apply(&mut state, image(id(43))).await;
    apply(&mut state, trim(43, HISTORY_SESSION_CREATED - 1)).await;
    assert!(
        !commit(43).await.unwrap().is_trimmed(),
        "the fence is stale"
    );

    // A former leader's pack names a collected commit and one that is packed already.
    let usage = reader.owner(OWNER).await.unwrap();
    apply(&mut state, put_blob(43)).await;
    apply(&mut state, pack(43, &[41, 42, 43], None)).await;
    assert_eq!(commit(41).await, None);
    assert_eq!(commit(42).await.unwrap().history_pack, hash(42));
    assert_eq!(commit(43).await.unwrap().history_pack, hash(43));
    assert_eq!(reader.owner(OWNER).await.unwrap(), usage);
    apply(&mut state, pack(43, &[42], Some(42))).await;
    assert_eq!(reader.sparse_packs(&[], 9).await.unwrap(), [hash(43)]);

    // A backup retains the replaced pack.
    for release in [false, true] {
        let pin = proto::PinImport {
            id: id(9),
            heaps: Vec::new(),
            release,
            all_blobs: true,
        };
        apply(&mut state, Kind::PinImport(pin)).await;
        apply(&mut state, collect(99, u64::MAX)).await;
        assert_eq!(reader.blob(&hash(42)).await.unwrap().is_none(), release);
    }
    check(&reader).await;
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, ..ProptestConfig::default() })]

    #[test]
    fn heaps_stay_restorable_in_any_order_of_commands(seed in any::<u64>()) {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).build();
        runtime.expect("build the runtime").block_on(async {
            let (_directory, mut state) = after_prelude().await;
            let mut draws = SeededRng::new(seed);
            for _ in 0..10 {
                for _ in 0..50 {
                    apply(&mut state, random_command(&mut draws)).await;
                }
                references::check(&state.reader).await;
            }
        });
    }
}
