//! Session files with valid checksums and heap ids, and the replies and call journals in their commits.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use cluster::proto::session_file_record::Record;
use cluster::proto::{
    Contributors, HostList, SessionFileCommit, SessionFileEnd, SessionFileEngine,
    SessionFileHeader, SessionFileRecord, SessionFileRestrictions,
};
use common::util::record_file::{Encoder, FileError};
use egress::StoredJournal;
use prost::Message;
use runs::run::fuzzing::CommandReplayer;
use runs::run::{Status, StoredReply};
use runs::workspace::{ChangeKind, Packer};
use serde_json::json;
use sessions::{ImportPart, ImportReader};
use storage::BlobId;
use stored_data::blobs::{Pack, PackEncoding};

use super::{PACK_CONTENTS, assert_confined, assert_storable, host_calls};
use crate::Target;

/// Accepts an input if the file and everything in it decode.
pub const TARGET: Target = Target {
    name: "imports",
    seeds,
    check: |input| Box::pin(check(input)),
};

const RECORD_BYTES_MAX: usize = 64 << 20;
/// The limit under which journals are replayed.
pub const JOURNAL_BYTES_MAX: usize = 256 << 10;

#[derive(Message)]
struct Input {
    /// The records before the end marker.
    #[prost(message, repeated, tag = "1")]
    records: Vec<SessionFileRecord>,
    /// A journal before compression, where the mutator can reach its fields.
    #[prost(bytes = "vec", tag = "2")]
    journal: Vec<u8>,
}

/// Encodes an input that has a header, `records`, and an uncompressed journal.
pub fn encode_input(mut records: Vec<Record>, journal: Vec<u8>) -> Vec<u8> {
    let header = SessionFileHeader {
        name: "s".to_owned(),
        engine_id: vec![7; 32],
        commits: records
            .iter()
            .filter(|record| matches!(record, Record::Commit(_)))
            .count() as u64,
        labels: [("team".to_owned(), "a".to_owned())].into(),
        ..SessionFileHeader::default()
    };
    records.insert(0, Record::Header(header));
    let records = records.into_iter().map(|record| SessionFileRecord {
        record: Some(record),
    });
    Input {
        records: records.collect(),
        journal,
    }
    .encode_to_vec()
}

/// Writes a file as a forger would, with correct hashes. Returns it with the heap ids.
fn forge(records: Vec<SessionFileRecord>) -> (Vec<u8>, Vec<[u8; 32]>) {
    let mut encoder = Encoder::new(*b"mcpv8ses");
    let mut file = Vec::new();
    let mut engine: Vec<u8> = Vec::new();
    let mut heaps: Vec<[u8; 32]> = Vec::new();
    for mut record in records {
        match &mut record.record {
            Some(Record::Header(header)) => engine.clone_from(&header.engine_id),
            Some(Record::Commit(commit)) => {
                let parent = heaps.last().copied().unwrap_or_default();
                let mut hashed = [&b"mcp-v8 heap 1"[..], &engine[..], &parent[..]].concat();
                for part in [
                    &commit.delta[..],
                    &commit.reply[..],
                    commit.code.as_bytes(),
                    commit.language.as_bytes(),
                    commit.principal.as_bytes(),
                ] {
                    hashed.extend(BlobId::of(part).0);
                }
                let heap = BlobId::of(&hashed).0;
                heaps.push(heap);
                if commit.heap_id.is_empty() {
                    commit.heap_id = heap.to_vec();
                }
            }
            _ => {}
        }
        file.extend_from_slice(&encoder.record(&record));
    }
    let record = Some(Record::End(SessionFileEnd {
        sha256: encoder.sha256(),
    }));
    file.extend_from_slice(&encoder.record(&SessionFileRecord { record }));
    (file, heaps)
}

async fn check(input: &[u8]) -> bool {
    let Ok(Input { records, journal }) = Input::decode(input) else {
        let file = [&b"mcpv8ses\x01\0\0\0"[..], input].concat();
        return read(&file, &[]).await.is_ok();
    };
    let (file, heaps) = forge(records);
    let Ok(replies) = read(&file, &heaps).await else {
        return false;
    };
    let truncated = read(&file[..file.len() - 1], &heaps).await;
    assert!(truncated.is_err(), "a truncated file was accepted");
    if !journal.is_empty() {
        let compressed = zstd::bulk::compress(&journal, 1).expect("enough memory");
        if !check_journal(&BASE64_STANDARD.encode(compressed)) {
            return false;
        }
    }
    replies.iter().all(|reply| check_reply(reply))
}

/// Reads a file in several chunks, and returns the replies of its commits.
async fn read(file: &[u8], heaps: &[[u8; 32]]) -> Result<Vec<Vec<u8>>, FileError> {
    let mut reader = ImportReader::new(RECORD_BYTES_MAX);
    let mut packs = Vec::new();
    let mut replies = Vec::new();
    let mut head = None;
    for chunk in file.chunks(1 + file.len() / 7) {
        reader.push(chunk);
        while let Some(part) = reader.next_part().await? {
            match part {
                ImportPart::Engine(..) => {}
                ImportPart::Pack(id, blob) => {
                    assert!(Pack::is_pack(&blob) && id == BlobId::of(&blob));
                    packs.push(id.0.to_vec());
                }
                ImportPart::Commit(commit) => {
                    assert_eq!(commit.heap.0, heaps[replies.len()]);
                    assert_eq!(commit.record.heap_id, commit.heap.0);
                    assert_eq!(commit.parent, head);
                    assert!(commit.record.packs.iter().all(|pack| packs.contains(pack)));
                    head = Some(commit.heap);
                    replies.push(commit.record.reply);
                }
            }
        }
    }
    let session = reader.finish()?;
    assert_eq!(session.heap, head);
    assert_eq!(session.header.commits, replies.len() as u64);
    Ok(replies)
}

/// Reads a commit's reply as a session's log and a replay do.
pub(super) fn check_reply(bytes: &[u8]) -> bool {
    let Ok(reply) = StoredReply::decode(bytes) else {
        return false;
    };
    assert_storable(&reply);
    for change in reply.inputs.files.iter().flat_map(|files| &files.changes) {
        assert_confined(change.path.as_str());
        if let ChangeKind::HardLink { target } = &change.kind {
            assert_confined(target.as_str());
        }
    }
    reply.inputs.journal.as_deref().is_none_or(check_journal)
}

fn check_journal(text: &str) -> bool {
    let journal = StoredJournal::decode(text, JOURNAL_BYTES_MAX);
    journal.as_ref().map(CommandReplayer::new).is_ok()
}

/// Stored replies that together use most fields.
pub(super) fn reply_seeds() -> [Vec<u8>; 3] {
    let path = |text: &str| runs::workspace::FilePath::of_request(text).expect("a valid path");
    let mut packer = Packer::new(PackEncoding::Compressed, |_| Ok(()));
    packer
        .add_file(path("a/b"), PACK_CONTENTS, Some(0o644), Some(1))
        .expect("no I/O");
    packer.add(
        path("/tmp/c"),
        ChangeKind::HardLink {
            target: path("a/b"),
        },
    );
    let mut upload = StoredReply::new(Status::Completed);
    upload.inputs.files = Some(packer.finish().expect("no I/O").into());
    upload.inputs.journal = Some(host_calls::journal());
    let run = json!({
        "status": Status::Completed, "result": [1], "result_text": "[ 1 ]", "output": "a\n", "output_bytes": 2, "warnings": ["w"],
        "delivered": {"files": {"a": "text", "b": {"base64": "AA=="}}, "oversized": {"c": 9}},
        "given": {"input": {"a": 1}, "allow_net": ["a.example"], "limits": {"timeout_ms": 5}, "script": {"env": {"A": "b"}, "cwd": "a"}},
    });
    let run = StoredReply::decode(run.to_string().as_bytes()).expect("a valid reply");
    let failure = runs::run::fuzzing::reply(supervisor::Outcome::TimedOut(None), 1, false);
    [upload, run, failure].map(|reply| reply.encode())
}

fn seeds() -> Vec<Vec<u8>> {
    let pack = Pack::new(PACK_CONTENTS, PackEncoding::Plain);
    let [upload, run, failure] = reply_seeds().map(|reply| {
        Record::Commit(SessionFileCommit {
            delta: b"delta".to_vec(),
            reply,
            code: "[1]".to_owned(),
            language: "javascript".to_owned(),
            principal: "key:a".to_owned(),
            packs: vec![pack.id().0.to_vec()],
            template_bytes: Some(1),
            contributors: Some(Contributors::of("key:b")),
            ..SessionFileCommit::default()
        })
    });
    let pack = || Record::Pack(pack.blob().to_vec());
    let list = |entries: &str| {
        vec![HostList {
            hosts: entries.split(' ').map(str::to_owned).collect(),
        }]
    };
    let restrictions = SessionFileRestrictions {
        allow_net: list("public *.a.example:443 203.0.113.0/24 [2001:db8::1]:80"),
        allow_tools: list("shop shop.find_*"),
    };
    let engine = SessionFileEngine {
        constants_used: vec![1],
        program: b"program".to_vec(),
        ..SessionFileEngine::default()
    };
    let journal = BASE64_STANDARD
        .decode(host_calls::journal())
        .expect("base64");
    vec![
        encode_input(
            vec![Record::Engine(engine), Record::Restrictions(restrictions)],
            Vec::new(),
        ),
        encode_input(vec![pack(), upload], Vec::new()),
        encode_input(
            vec![pack(), Record::TrimmedRuns(3), run, failure],
            Vec::new(),
        ),
        encode_input(Vec::new(), zstd::decode_all(&journal[..]).expect("zstd")),
    ]
}
