//! The contents of compressed history packs, and the deltas that they hold as tokens.

use bytes::Bytes;
use cluster::proto::{HistoryPack, PackedCommit};
use process_image::layout::{PAGE, REGION_START};
use process_image::{Delta, EngineId, PageSet, StateId, TOKEN_STREAMS, TableChange, TokenDelta};
use prost::Message;
use stored_data::blobs::CompressedFormat;
use stored_data::history_packs;

use crate::Target;

/// Accepts an input if its pack and all its tokens decode.
pub const TARGET: Target = Target {
    name: "token_deltas",
    seeds,
    check: |input| Box::pin(async { check(input) }),
};

#[derive(Message)]
struct Input {
    /// The decompressed contents of a pack.
    #[prost(bytes = "vec", optional, tag = "1")]
    pack: Option<Vec<u8>>,
    /// The streams of a delta, which the mutator can resize here without breaking a pack's lengths.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    streams: Vec<Bytes>,
    /// The page data of a delta, for the encoder.
    #[prost(bytes = "vec", optional, tag = "3")]
    pages: Option<Vec<u8>>,
}

fn check(input: &[u8]) -> bool {
    let Ok(input) = Input::decode(input) else {
        return false;
    };
    if let Some(pages) = input.pages {
        assert_round_trip(&delta_of(pages));
        return true;
    }
    let Some(contents) = input.pack else {
        return check_tokens(&input.streams);
    };
    let blob = CompressedFormat::HISTORY
        .compress(&[contents])
        .expect("inputs are small");
    let Some(pack) = history_packs::decode(&blob) else {
        return false;
    };
    let encoded = history_packs::encode(&pack).expect("inputs are small");
    assert_eq!(history_packs::decode(&encoded).as_ref(), Some(&pack));
    pack.commits
        .iter()
        .all(|commit| check_tokens(&commit.delta_tokens))
}

fn check_tokens(streams: &[Bytes]) -> bool {
    let Some(streams) = streams.first_chunk::<TOKEN_STREAMS>() else {
        return false;
    };
    let tokens = TokenDelta(streams.each_ref().map(|stream| &stream[..]));
    tokens
        .encode()
        .inspect(|encoded| assert_round_trip(encoded))
        .is_ok()
}

fn assert_round_trip(encoded: &[u8]) {
    let streams =
        TokenDelta::streams_of(encoded).expect("a delta that the node encodes has tokens");
    let tokens = TokenDelta(streams.each_ref().map(Vec::as_slice));
    assert!(
        tokens.encode().as_deref() == Ok(encoded),
        "the tokens give another delta"
    );
}

fn delta_of(mut xor: Vec<u8>) -> Vec<u8> {
    xor.resize(xor.len().next_multiple_of(PAGE), 0);
    let delta = Delta {
        engine: EngineId([1; 32]),
        parent: StateId([2; 32]),
        table: TableChange::default(),
        dropped: PageSet::new(),
        changed: (REGION_START / PAGE as u64..)
            .take(xor.len() / PAGE)
            .collect(),
        xor,
    };
    delta.encode()
}

fn seeds() -> Vec<Vec<u8>> {
    let object = |index: u64| {
        let pointer = REGION_START + 4097;
        [
            pointer,
            pointer + 56 * index,
            pointer + index,
            0,
            index << 32,
            index << 9,
            !index,
        ]
    };
    let pages: Vec<u8> = (0..8).flat_map(object).flat_map(u64::to_le_bytes).collect();
    let streams = TokenDelta::streams_of(&delta_of(pages.clone())).expect("the delta is valid");
    let streams = Vec::from(streams.map(Bytes::from));
    let commit = PackedCommit {
        code: "[1]".to_owned(),
        delta_tokens: streams.clone(),
        ..PackedCommit::default()
    };
    let pack = history_packs::encode(&HistoryPack {
        commits: vec![commit; 2],
    })
    .and_then(|blob| CompressedFormat::HISTORY.decompress(&blob));
    let inputs = [
        Input {
            pack,
            ..Input::default()
        },
        Input {
            streams,
            ..Input::default()
        },
        Input {
            pages: Some(pages),
            ..Input::default()
        },
    ];
    inputs.iter().map(Message::encode_to_vec).collect()
}
