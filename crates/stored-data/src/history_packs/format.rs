//! The stored forms of a history pack.
//!
//! A plain pack, which releases before 0.6.0 stored, is a prefix and a `HistoryPack`. The contents of a
//! [compressed](CompressedFormat::HISTORY) pack are the following, with protobuf's variable-length integers:
//!
//! 1. The number of commits.
//! 2. The length and bytes of each `PackedCommit`, without its tokens.
//! 3. For each stream of a `TokenDelta`, its length and bytes in each commit. A commit without tokens has empty streams.

use base::erased::spawn_blocking;
use bytes::Bytes;
use cluster::proto::{HistoryPack, PackedCommit};
use cluster::state::PACKED_COMMITS_MAX;
use process_image::TOKEN_STREAMS;
use prost::Message as _;
use prost::encoding::encode_varint;
use storage::BlobId;

use super::Error;
use crate::blobs::{Blobs, CompressedFormat};

/// Differs from the prefix of a pack of files, which a worker may read by its hash.
const PLAIN_MAGIC: &[u8] = b"mcpv8hst";
/// The encoded size of the longest field's length.
const LENGTH_BYTES_MAX: usize = 4;

/// Encodes a pack. Returns `None` if it is too large.
pub fn encode(pack: &HistoryPack) -> Option<Vec<u8>> {
    let mut sections: [Vec<u8>; 1 + TOKEN_STREAMS] = Default::default();
    let [records, streams @ ..] = &mut sections;
    for (index, stream) in streams.iter_mut().enumerate() {
        let fields = pack
            .commits
            .iter()
            .filter_map(|commit| commit.delta_tokens.get(index));
        stream.reserve(fields.map(|field| LENGTH_BYTES_MAX + field.len()).sum());
    }
    encode_varint(pack.commits.len() as u64, records);
    for commit in &pack.commits {
        let mut record = commit.clone();
        let mut tokens = std::mem::take(&mut record.delta_tokens).into_iter();
        put_field(records, &record.encode_to_vec());
        for stream in streams.iter_mut() {
            put_field(stream, &tokens.next().unwrap_or_default());
        }
    }
    CompressedFormat::HISTORY.compress(&sections).ok()
}

/// Decodes a pack of either form. Returns `None` for any other blob.
pub fn decode(blob: &[u8]) -> Option<HistoryPack> {
    if let Some(plain) = blob.strip_prefix(PLAIN_MAGIC) {
        return HistoryPack::decode(plain).ok();
    }
    let mut contents = Bytes::from(CompressedFormat::HISTORY.decompress(blob)?);
    let count = prost::decode_length_delimiter(&mut contents).ok()?;
    if count > PACKED_COMMITS_MAX {
        return None;
    }
    let mut commits = Vec::with_capacity(count);
    for _ in 0..count {
        let commit = PackedCommit::decode(take_field(&mut contents)?).ok()?;
        commits.push(commit.delta_tokens.is_empty().then_some(commit)?);
    }
    for _ in 0..TOKEN_STREAMS {
        for commit in &mut commits {
            commit.delta_tokens.push(take_field(&mut contents)?);
        }
    }
    for commit in &mut commits {
        if commit.delta_tokens.iter().all(Bytes::is_empty) {
            commit.delta_tokens.clear();
        }
    }
    contents.is_empty().then_some(HistoryPack { commits })
}

fn put_field(section: &mut Vec<u8>, field: &[u8]) {
    encode_varint(field.len() as u64, section);
    section.extend_from_slice(field);
}

fn take_field(contents: &mut Bytes) -> Option<Bytes> {
    let length = prost::decode_length_delimiter(&mut *contents).ok()?;
    (length <= contents.len()).then(|| contents.split_to(length))
}

/// Reads a pack. The blob service verifies its hash.
pub(super) async fn read(blobs: &Blobs, hash: &[u8]) -> Result<HistoryPack, Error> {
    let id = BlobId::try_from(hash).map_err(|_| Error::Malformed)?;
    let blob = Box::pin(blobs.get(id)).await?;
    let decoded = spawn_blocking(move || decode(&blob)).await;
    decoded
        .map_err(|_| Error::Interrupted)?
        .ok_or(Error::Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compressed_contents_are_stable_and_must_be_complete() {
        let with_tokens = PackedCommit {
            heap_id: b"h".to_vec(),
            delta_tokens: ["A", "", "C", "D", "E", "F", "G"].map(Bytes::from).into(),
            ..PackedCommit::default()
        };
        let without_tokens = PackedCommit {
            delta: b"d".to_vec(),
            ..PackedCommit::default()
        };
        let pack = HistoryPack {
            commits: vec![with_tokens, without_tokens],
        };
        let blob = encode(&pack).unwrap();
        let contents = zstd::decode_all(blob.strip_prefix(b"mcpv8hsz").unwrap()).unwrap();
        assert_eq!(
            contents,
            b"\x02\x03\x0a\x01h\x03\x12\x01d\x01A\0\0\0\x01C\0\x01D\0\x01E\0\x01F\0\x01G\0"
        );
        assert_eq!(decode(&blob), Some(pack));
        assert!(!crate::blobs::Pack::is_pack(&blob));
        for length in 0..contents.len() {
            let truncated = CompressedFormat::HISTORY
                .compress(&[&contents[..length]])
                .unwrap();
            assert_eq!(decode(&truncated), None);
        }
    }

    #[test]
    fn plain_pack_is_read_and_truncation_yields_no_commit() {
        let pack = HistoryPack {
            commits: vec![PackedCommit {
                heap_id: b"h".to_vec(),
                delta: b"d".to_vec(),
                code: "c".to_owned(),
                reply: b"r".to_vec(),
                delta_tokens: Vec::new(),
            }],
        };
        let blob = b"mcpv8hst\x0a\x0c\x0a\x01h\x12\x01d\x1a\x01c\x22\x01r";
        assert_eq!(decode(blob), Some(pack));
        assert!(!crate::blobs::Pack::is_pack(blob));
        for length in 0..blob.len() {
            assert!(decode(&blob[..length]).is_none_or(|pack| pack.commits.is_empty()));
        }
    }
}
