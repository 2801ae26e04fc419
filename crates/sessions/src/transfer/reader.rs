//! Validates the records of an imported session file. Anyone can compute its checksums, so nothing in it is trusted.

use std::collections::HashSet;

use bytes::Bytes;
use cluster::proto::session_file_record::Record;
use cluster::proto::{Restrictions, SessionFileCommit, SessionFileEngine, SessionFileHeader};
use common::config::HostEntry;
use common::util::record_file::FileError;
use storage::BlobId;
use stored_data::blobs::Pack;
use supervisor::{EngineId, Language};

use super::file::SessionDecoder;
use super::reply_limit;
use crate::HeapId;
use crate::allowlists::Allowlists;
use crate::commit::language_of;
use crate::types::HeapIdInputs;

/// Bounds the run numbers that a file can claim.
const TRIMMED_RUNS_MAX: u64 = 1 << 40;

/// A validated record that the importer must store.
pub enum ImportPart {
    /// The engine, and the id that the header gives it.
    Engine(EngineId, Box<SessionFileEngine>),
    /// A pack of files, with its hash.
    Pack(BlobId, Bytes),
    /// A commit.
    Commit(Box<ImportedCommit>),
}

/// A commit whose id matches its contents, and whose packs precede it in the file.
pub struct ImportedCommit {
    /// The session's engine.
    pub engine: EngineId,
    /// The previous commit's heap.
    pub parent: Option<HeapId>,
    /// The heap that the commit creates.
    pub heap: HeapId,
    /// The delta's hash and bytes.
    pub delta: (BlobId, Bytes),
    /// The language of the code.
    pub language: Language,
    /// The number of earlier runs that the delta also covers.
    pub trimmed_runs: u64,
    /// The record, without its delta.
    pub record: SessionFileCommit,
}

/// The session that a complete file describes.
pub struct ImportedSession {
    /// The file's header.
    pub header: SessionFileHeader,
    /// The session's engine.
    pub engine: EngineId,
    /// The last commit's heap.
    pub heap: Option<HeapId>,
    /// The session's restrictions.
    pub allowlists: Allowlists,
}

/// Reads a session file from chunks of any size. It performs no I/O.
pub struct ImportReader {
    decoder: SessionDecoder,
    header: Option<(SessionFileHeader, EngineId)>,
    allowlists: Option<Allowlists>,
    packs: HashSet<Vec<u8>>,
    heap: Option<HeapId>,
    commits: u64,
    trimmed_runs: u64,
    has_ended: bool,
}

impl ImportReader {
    /// Creates a reader that buffers at most one record of `record_bytes_max`.
    pub fn new(record_bytes_max: usize) -> Self {
        Self {
            decoder: SessionDecoder::new(record_bytes_max),
            header: None,
            allowlists: None,
            packs: HashSet::new(),
            heap: None,
            commits: 0,
            trimmed_runs: 0,
            has_ended: false,
        }
    }

    /// Appends a chunk of the file.
    pub fn push(&mut self, bytes: &[u8]) {
        self.decoder.push(bytes);
    }

    /// Returns the next part, or `None` if that needs more input.
    ///
    /// # Errors
    /// A record is invalid or out of order.
    pub async fn next_part(&mut self) -> Result<Option<ImportPart>, FileError> {
        while let Some(record) = self.decoder.next()? {
            match (record, &self.header) {
                _ if self.has_ended => return Err(FileError::Damaged),
                (Record::Header(header), None) => {
                    let id = header.engine_id[..].try_into();
                    let id = EngineId(id.map_err(|_| FileError::Damaged)?);
                    self.header = Some((header, id));
                }
                (Record::Engine(engine), &Some((_, id))) => {
                    return Ok(Some(ImportPart::Engine(id, Box::new(engine))));
                }
                (Record::Restrictions(restrictions), Some(_)) if self.allowlists.is_none() => {
                    self.allowlists = Some(parse_restrictions(Restrictions {
                        allow_net: restrictions.allow_net,
                        allow_tools: restrictions.allow_tools,
                    })?);
                }
                (Record::Pack(pack), Some(_)) if Pack::is_pack(&pack) => {
                    let (id, pack) = BlobId::of_large(pack.into()).await;
                    self.packs.insert(id.0.to_vec());
                    return Ok(Some(ImportPart::Pack(id, pack)));
                }
                (Record::TrimmedRuns(runs @ 1..=TRIMMED_RUNS_MAX), Some(_)) => {
                    self.trimmed_runs = runs;
                }
                (Record::Commit(record), &Some((_, id))) => {
                    let commit = self.commit(id, record).await?;
                    return Ok(Some(ImportPart::Commit(Box::new(commit))));
                }
                (Record::End(_), Some((header, _))) if header.commits == self.commits => {
                    self.has_ended = true;
                }
                _ => return Err(FileError::Damaged),
            }
        }
        Ok(None)
    }

    /// Ends the input.
    ///
    /// # Errors
    /// The file is truncated or has trailing bytes.
    pub fn finish(self) -> Result<ImportedSession, FileError> {
        match self.header {
            Some((header, engine)) if self.has_ended && self.decoder.is_empty() => {
                Ok(ImportedSession {
                    header,
                    engine,
                    heap: self.heap,
                    allowlists: self.allowlists.unwrap_or_default(),
                })
            }
            _ => Err(FileError::Damaged),
        }
    }

    async fn commit(
        &mut self,
        engine: EngineId,
        mut record: SessionFileCommit,
    ) -> Result<ImportedCommit, FileError> {
        // Require every pack to be in the file. Otherwise the next export could leak another owner's blob.
        if !record.packs.iter().all(|pack| self.packs.contains(pack)) {
            return Err(FileError::Damaged);
        }
        let allowlists = match record.restrictions.take() {
            Some(own) => Some(parse_restrictions(own)?),
            None if record.template_bytes.is_some() => None,
            None => self.allowlists.clone(),
        };
        record.restrictions = allowlists.map(Restrictions::from);
        let language = language_of(&record.language).ok_or(FileError::Damaged)?;
        record.reply = reply_limit::check(record.reply).await?;
        let delta = BlobId::of_large(std::mem::take(&mut record.delta).into()).await;
        let inputs = HeapIdInputs {
            engine: engine.0,
            parent: self.heap,
            delta: delta.0,
            reply: &record.reply,
            code: &record.code,
            language: &record.language,
            principal: &record.principal,
        };
        let heap = HeapId::of(&inputs).await;
        if heap.0[..] != record.heap_id {
            return Err(FileError::Damaged);
        }
        self.commits += 1;
        Ok(ImportedCommit {
            engine,
            parent: self.heap.replace(heap),
            heap,
            delta,
            language,
            trimmed_runs: std::mem::take(&mut self.trimmed_runs),
            record,
        })
    }
}

/// Validates a file's restrictions, because a session with a malformed list could never run.
fn parse_restrictions(restrictions: Restrictions) -> Result<Allowlists, FileError> {
    let Allowlists { net, tools } = restrictions.into();
    for list in &net {
        HostEntry::list(&list[..]).map_err(|_| FileError::Damaged)?;
    }
    for list in &tools {
        Allowlists::check_tools(Some(list)).map_err(|_| FileError::Damaged)?;
    }
    Ok(Allowlists { net, tools })
}
