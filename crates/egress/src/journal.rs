//! The call journal: the replies that a run received to its host calls. It is stored with the run's commit, so that the
//! run can be replayed in another engine without repeating side effects.

use std::collections::VecDeque;
use std::io::Read as _;
use std::sync::{Mutex, PoisonError};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use common::util::repeated_fields::{self, RepeatedField};
use prost::Message;
use serde::Deserialize;
use supervisor::{CallHandler, CallMessage, ProtocolViolation, WorkerSender};
use worker_protocol::{Answer, BodyChunk, Call, Operation, to_worker};

use super::{CallEnd, Failure, FailureCode};

/// Records the calls of one run and their replies, up to a size limit.
#[derive(Debug)]
pub struct CallJournal {
    bytes_max: usize,
    calls: Mutex<JournalState>,
}

#[derive(Debug, Default)]
struct JournalState {
    calls: Vec<JournalEntry>,
    bytes: usize,
}

/// One recorded call. This is a stored format: field numbers must keep their meaning.
#[derive(Clone, PartialEq, prost::Message)]
struct JournalEntry {
    #[prost(message, required, tag = "1")]
    call: Call,
    #[prost(message, optional, tag = "2")]
    answer: Option<Answer>,
    #[prost(message, repeated, tag = "3")]
    pieces: Vec<BodyChunk>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct JournalEntries {
    #[prost(message, repeated, tag = "1")]
    calls: Vec<JournalEntry>,
}

const REPEATED_FIELDS: [RepeatedField; 2] = [
    RepeatedField::of::<JournalEntry>(&[1]),
    RepeatedField::of::<BodyChunk>(&[1, 3]),
];
/// How much larger than its limit a journal may be when it is encoded. The limit does not count the framing.
const ENCODED_FACTOR: usize = 4;
/// How much more memory than its limit a journal's calls and chunks may take, if all of them are tiny.
const DECODED_FACTOR: usize = 16;

impl CallJournal {
    /// Creates a journal of at most `bytes_max` bytes. A larger one is discarded, since a partial journal is useless.
    pub fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            calls: Mutex::default(),
        }
    }

    fn update(&self, bytes: usize, change: impl FnOnce(&mut Vec<JournalEntry>)) {
        let mut recorded = self.calls.lock().unwrap_or_else(PoisonError::into_inner);
        recorded.bytes = recorded.bytes.saturating_add(bytes);
        match recorded.bytes <= self.bytes_max {
            true => change(&mut recorded.calls),
            false => recorded.calls = Vec::new(),
        }
    }

    /// Gives the journal up, because the run has received something that cannot be replayed.
    pub fn discard(&self) {
        self.update(usize::MAX, |_| {});
    }

    /// Records a call. The request body is omitted, because a replay only needs the replies.
    pub(super) fn record_call(&self, call: &Call) {
        let call = Call {
            body: None,
            sends_pieces: false,
            ..call.clone()
        };
        let bytes = call.encoded_len();
        self.update(bytes, |calls| {
            calls.push(JournalEntry {
                call,
                ..JournalEntry::default()
            });
        });
    }

    /// Records a reply or body chunk that is sent to the script.
    pub(super) fn record_frame(&self, frame: &to_worker::Frame) {
        let of = |calls: &mut Vec<JournalEntry>, id| calls.iter().position(|it| it.call.id == id);
        match frame {
            to_worker::Frame::Answer(answer) => self.update(answer.encoded_len(), |calls| {
                if let Some(at) = of(calls, answer.id) {
                    calls[at].answer = Some(answer.clone());
                }
            }),
            to_worker::Frame::Piece(piece) => self.update(piece.encoded_len(), |calls| {
                if let Some(at) = of(calls, piece.id) {
                    calls[at].pieces.push(piece.clone());
                }
            }),
            _ => {}
        }
    }

    /// Records a request that is not a host call of the script, with its reply and the reply's body.
    pub fn record_exchange(&self, operation: Operation, request: String, reply: &str, body: &[u8]) {
        let piece = BodyChunk {
            bytes: body.to_vec(),
            ..BodyChunk::default()
        };
        let entry = JournalEntry {
            call: Call {
                operation: operation.into(),
                request,
                ..Call::default()
            },
            answer: Some(Answer {
                id: 0,
                reply: reply.to_owned(),
                piece: Some(piece),
            }),
            pieces: Vec::new(),
        };
        self.update(entry.encoded_len(), |calls| calls.push(entry));
    }

    /// Encodes the journal as base64 of zstd-compressed protobuf. Returns `None` if it is empty or exceeded its limit.
    pub fn encode(&self) -> Option<String> {
        let recorded = self.calls.lock().unwrap_or_else(PoisonError::into_inner);
        if recorded.calls.is_empty() {
            return None;
        }
        let calls = recorded.calls.clone();
        Some(pack(&JournalEntries { calls }))
    }
}

fn pack(calls: &JournalEntries) -> String {
    let packed = zstd::encode_all(&calls.encode_to_vec()[..], 1);
    BASE64_STANDARD.encode(packed.expect("writing to memory cannot fail"))
}

/// Answers a run's calls from the journal of an earlier run, without any network access.
pub struct CallReplayer {
    to_code: WorkerSender,
    /// Recorded calls that have not been replayed yet.
    left: Vec<(Target, JournalEntry)>,
    open: Vec<(u32, VecDeque<BodyChunk>)>,
}

/// A stored call journal is corrupt or too large.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the run's recorded calls are corrupt")]
pub struct CorruptJournal;

/// A decoded call journal.
#[derive(Clone, Debug, Default)]
pub struct StoredJournal(JournalEntries);

impl StoredJournal {
    /// Decodes a journal that was recorded with a limit of `bytes_max`. An imported one is untrusted.
    ///
    /// # Errors
    /// The text is not valid base64, zstd or protobuf, or could not have been recorded within the limit.
    pub fn decode(text: &str, bytes_max: usize) -> Result<Self, CorruptJournal> {
        let packed = BASE64_STANDARD.decode(text).map_err(|_| CorruptJournal)?;
        let decoder = zstd::Decoder::with_buffer(&packed[..]).map_err(|_| CorruptJournal)?;
        let encoded_bytes_max = ENCODED_FACTOR * bytes_max;
        let mut bytes = Vec::new();
        let read = decoder
            .take(encoded_bytes_max as u64 + 1)
            .read_to_end(&mut bytes);
        if read.is_err()
            || bytes.len() > encoded_bytes_max
            || !repeated_fields::fit(&bytes, &REPEATED_FIELDS, DECODED_FACTOR * bytes_max)
        {
            return Err(CorruptJournal);
        }
        JournalEntries::decode(&bytes[..])
            .map(Self)
            .map_err(|_| CorruptJournal)
    }

    /// Whether the run made no call.
    pub fn is_empty(&self) -> bool {
        self.0.calls.is_empty()
    }

    /// The request, reply and body of each entry that [`CallJournal::record_exchange`] has added, in order.
    pub fn exchanges(&self, operation: Operation) -> impl Iterator<Item = (&str, &str, &[u8])> {
        let entries = self.0.calls.iter();
        let entries = entries.filter(move |it| it.call.operation() == operation);
        entries.filter_map(|it| {
            let answer = it.answer.as_ref()?;
            let body = &answer.piece.as_ref()?.bytes;
            Some((&it.call.request[..], &answer.reply[..], &body[..]))
        })
    }

    /// Encodes the journal in its stored form.
    pub fn encode(&self) -> String {
        pack(&self.0)
    }

    /// Creates a handler that answers calls from this journal.
    pub fn replayer(&self, to_code: WorkerSender) -> CallReplayer {
        let entries = self.0.calls.iter();
        CallReplayer {
            to_code,
            left: entries
                .map(|entry| (Target::of(&entry.call), entry.clone()))
                .collect(),
            open: Vec::new(),
        }
    }
}

/// The key that matches a call to a recorded one. Headers are ignored because they may contain the current time.
#[derive(Default, PartialEq, Deserialize)]
struct Target {
    #[serde(skip)]
    operation: i32,
    method: Option<String>,
    url: Option<String>,
    name: Option<String>,
}

impl Target {
    fn of(call: &Call) -> Self {
        Self {
            operation: call.operation,
            ..serde_json::from_str(&call.request).unwrap_or_default()
        }
    }
}

impl CallReplayer {
    fn answer(&mut self, call: &Call) {
        let wanted = Target::of(call);
        let known = self.left.iter().position(|(target, _)| *target == wanted);
        let Some(JournalEntry {
            answer: Some(answer),
            pieces,
            ..
        }) = known.map(|at| self.left.remove(at).1)
        else {
            let message = "this run is a replay and the original run did not make this call, so nothing was sent";
            let error = Failure::new(FailureCode::NotRecorded, message);
            let reply = serde_json::to_string(&CallEnd::Failed { error })
                .expect("the value serializes to JSON");
            self.send(to_worker::Frame::Answer(Answer {
                id: call.id,
                reply,
                piece: None,
            }));
            return;
        };
        let again = |piece: BodyChunk| BodyChunk {
            id: call.id,
            ..piece
        };
        self.open
            .push((call.id, pieces.into_iter().map(again).collect()));
        self.send(to_worker::Frame::Answer(Answer {
            id: call.id,
            piece: answer.piece.map(again),
            ..answer
        }));
    }

    fn send(&self, frame: to_worker::Frame) {
        // The receiver is gone once the run has ended.
        let _ = self.to_code.send(frame);
    }
}

impl CallHandler for CallReplayer {
    fn take(&mut self, message: CallMessage) -> Result<(), ProtocolViolation> {
        match message {
            CallMessage::Call(call) => self.answer(&call),
            CallMessage::Want(want) => {
                let open = self.open.iter_mut().find(|(id, _)| *id == want.id);
                if let Some(piece) = open.and_then(|(_, chunks)| chunks.pop_front()) {
                    self.send(to_worker::Frame::Piece(piece));
                }
            }
            CallMessage::Close(close) => self.open.retain(|(id, _)| *id != close.id),
            // A replay never requests the request body.
            CallMessage::Piece(_) => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;
    use worker_protocol::ChunkRequest;

    use super::*;

    fn call(id: u32, url: &str, date: &str) -> Call {
        Call {
            id,
            operation: Operation::Fetch as i32,
            request: format!(r#"{{"method":"GET","url":"{url}","headers":[["date","{date}"]]}}"#),
            body: Some(vec![1; 100]),
            ..Call::default()
        }
    }

    fn piece(id: u32, text: &str, is_last: bool) -> BodyChunk {
        BodyChunk {
            id,
            bytes: text.into(),
            end: is_last.then(|| "{}".to_owned()),
            ..BodyChunk::default()
        }
    }

    fn sample_journal(bytes_max: usize) -> CallJournal {
        let journal = CallJournal::new(bytes_max);
        for id in [1, 2] {
            journal.record_call(&call(id, &format!("http://a.example/{id}"), "then"));
        }
        for id in [2, 1] {
            journal.record_frame(&to_worker::Frame::Answer(Answer {
                id,
                reply: format!("{{\"status\":20{id}}}"),
                piece: Some(piece(id, "first ", false)),
            }));
            journal.record_frame(&to_worker::Frame::Piece(piece(id, "last", true)));
        }
        journal
    }

    #[test]
    fn replays_recorded_replies() {
        let kept = sample_journal(10_000)
            .encode()
            .expect("the journal has calls");
        let kept = StoredJournal::decode(&kept, 10_000).expect("the journal is valid");
        #[expect(
            clippy::disallowed_methods,
            reason = "workers use an unbounded channel"
        )]
        let (to_code, mut answers) = mpsc::unbounded_channel();
        let mut repeated = kept.replayer(to_code);
        let mut ask = |message| {
            repeated.take(message).expect("the frame is valid");
            answers.try_recv().ok()
        };
        // Replay in a different order and with different call ids.
        for (id, was) in [(7, 2), (8, 1)] {
            let again = call(id, &format!("http://a.example/{was}"), "today");
            let answer = Answer {
                id,
                reply: format!("{{\"status\":20{was}}}"),
                piece: Some(piece(id, "first ", false)),
            };
            assert_eq!(
                ask(CallMessage::Call(again)),
                Some(to_worker::Frame::Answer(answer))
            );
            let last = ask(CallMessage::Want(ChunkRequest { id }));
            assert_eq!(last, Some(to_worker::Frame::Piece(piece(id, "last", true))));
        }
        // Each recorded call is replayed only once.
        let answer = ask(CallMessage::Call(call(9, "http://a.example/1", "today")));
        let Some(to_worker::Frame::Answer(answer)) = answer else {
            panic!("{answer:?}");
        };
        assert!(answer.reply.contains("not_recorded"), "{}", answer.reply);
    }

    #[test]
    fn discards_oversized_journal() {
        assert_eq!(sample_journal(200).encode(), None);
        assert_eq!(CallJournal::new(200).encode(), None);
        assert_eq!(
            StoredJournal::decode("damaged", 200).err(),
            Some(CorruptJournal)
        );
    }
}
