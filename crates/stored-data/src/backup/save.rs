//! Produces the byte stream of a backup.

use std::collections::BTreeSet;
use std::time::Duration;

use base::erased::spawn_blocking;
use bytes::Bytes;
use cluster::proto::backup_record::Record;
use cluster::proto::{BackupBlob, BackupEnd, BackupHeader, BackupLosses, BackupRecord, BlobRecord};
use cluster::state::{PAGE_ROWS_MAX, SnapshotBlobs};
use common::util::clock::now_ms;
use common::util::record_file::Encoder;
use storage::BlobId;
use tokio::io::AsyncReadExt as _;
use tokio::sync::mpsc;

use super::engines::{MissingEngines, export_state};
use super::file::{CHUNK_BYTES, MAGIC};
use super::{Backups, Error};
use crate::blobs::{self, AffectedSessions, CollectionPin};

/// Maximum wait for the pin that protects the blobs of a backup.
const PIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum wait for the latest writes. A backup must also work without a quorum.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of affected sessions that a partial backup names, so that they fit in one record.
const SESSIONS_NAMED_MAX: usize = 1000;

type ChunkSender = mpsc::Sender<Result<Bytes, Error>>;

/// Sends a backup in chunks. Stops early if the receiver is dropped.
pub(super) async fn save(
    backups: &Backups,
    have: &BTreeSet<BlobId>,
    allow_partial: bool,
    out: &ChunkSender,
) -> Result<(), Error> {
    let cluster_id = backups.cluster.cluster_id().ok_or(Error::NotMember)?;
    let mut pin = CollectionPin::for_backup(backups.cluster.clone());
    renew(backups, &mut pin).await;
    let has_quorum = backups.blobs.catch_up(CATCH_UP_TIMEOUT).await;
    let (index, file, missing_engines) = Box::pin(export_state(backups, has_quorum)).await?;
    if !allow_partial && !missing_engines.ids.is_empty() {
        return Err(Error::EnginesPending);
    }
    let read = file.clone();
    let local = backups.cluster.state();
    let operation = local.start_operation(
        "checking a backup's snapshot",
        local.counts().values().sum(),
        "rows",
    );
    let blobs = spawn_blocking(move || SnapshotBlobs::open(&read, &operation)).await;
    let blobs = blobs.expect("reading a snapshot should not panic")?;
    let mut writer = Writer {
        encoder: Encoder::new(MAGIC),
        out,
        operation: local.start_operation("sending a backup", 0, "bytes"),
    };
    let header = BackupHeader {
        cluster_id: cluster_id.to_vec(),
        index,
        created_ms: now_ms(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        state_bytes: file.size(),
        blobs: blobs.count(),
    };
    if !writer.write(Record::Header(header)).await {
        return Ok(());
    }
    let at = |source| Error::Io {
        path: file.path().to_owned(),
        source,
    };
    let mut state = tokio::fs::File::open(file.path()).await.map_err(at)?;
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        renew(backups, &mut pin).await;
        let bytes = state.read(&mut chunk).await.map_err(at)?;
        if bytes == 0 {
            break;
        }
        let state = Bytes::copy_from_slice(&chunk[..bytes]);
        if !writer.write(Record::State(state)).await {
            return Ok(());
        }
    }
    let mut lost = BTreeSet::new();
    let mut records = BlobRecords {
        source: Some(blobs),
        page: Vec::new().into_iter(),
    };
    while let Some(record) = records.next().await? {
        renew(backups, &mut pin).await;
        let id = BlobId::try_from(&record.hash[..]).map_err(|_| {
            let fault = cluster::state::SnapshotFault::Row;
            Error::State(fault.into())
        })?;
        let mut blob = BackupBlob {
            hash: record.hash.clone(),
            size: record.size,
            beside: have.contains(&id),
            omitted: false,
        };
        let read = if blob.beside {
            Ok(Bytes::new())
        } else {
            read_blob(backups, id).await
        };
        let bytes = match read {
            Ok(bytes) => bytes,
            Err(error) if allow_partial => {
                if backups.blobs.is_needed(&record).await? {
                    require_lost(backups, id, error).await?;
                    lost.insert(id);
                }
                blob.omitted = true;
                Bytes::new()
            }
            Err(error) => return Err(error.into()),
        };
        if !writer.write(Record::Blob(blob)).await {
            return Ok(());
        }
        for start in (0..bytes.len()).step_by(CHUNK_BYTES) {
            let data = bytes.slice(start..bytes.len().min(start + CHUNK_BYTES));
            if !writer.write(Record::Data(data)).await {
                return Ok(());
            }
        }
    }
    if !lost.is_empty() || !missing_engines.ids.is_empty() {
        writer
            .write(Record::Losses(
                losses(backups, &lost, missing_engines).await?,
            ))
            .await;
    }
    let sha256 = writer.encoder.sha256();
    writer.write(Record::End(BackupEnd { sha256 })).await;
    Ok(())
}

async fn read_blob(backups: &Backups, id: BlobId) -> Result<Bytes, blobs::Error> {
    let read = backups.blobs.get(id).await;
    if read.as_ref().is_err_and(blobs::Error::is_loss) {
        match Box::pin(backups.engines.restore_own_blob(id)).await {
            Ok(Some(bytes)) => return Ok(bytes),
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, "failed to store the engine again"),
        }
    }
    read
}

/// Fails unless a read `error` means that no later backup could include the blob either.
async fn require_lost(backups: &Backups, id: BlobId, error: blobs::Error) -> Result<(), Error> {
    match error {
        blobs::Error::Unreachable { holders, .. } => Err(Error::Unreachable {
            id,
            members: holders,
        }),
        error if error.is_loss() => {
            backups.blobs.catch_up(CATCH_UP_TIMEOUT).await;
            let record = backups.cluster.state().blob(&id.0).await?;
            record.map(drop).ok_or(Error::Collected { id })
        }
        error => Err(error.into()),
    }
}

async fn losses(
    backups: &Backups,
    lost: &BTreeSet<BlobId>,
    engines: MissingEngines,
) -> Result<BackupLosses, Error> {
    let mut sessions = AffectedSessions::find(backups.cluster.state(), lost)
        .await?
        .into_names();
    let named: BTreeSet<String> = sessions.iter().cloned().collect();
    sessions.extend(
        engines
            .sessions
            .into_iter()
            .filter(|name| !named.contains(name)),
    );
    let session_count = sessions.len() as u64 + engines.unnamed_sessions;
    sessions.truncate(SESSIONS_NAMED_MAX);
    Ok(BackupLosses {
        blobs: lost.len() as u64,
        engines: engines.ids.len() as u64,
        session_count,
        sessions,
    })
}

/// Keeps garbage collection from deleting replaced history packs that the backup has not read yet. A backup must work
/// without a leader too. Without the pin, it fails if one of its blobs is deleted.
async fn renew(backups: &Backups, pin: &mut CollectionPin) {
    if backups.cluster.leader().is_some() {
        let renewed = tokio::time::timeout(PIN_TIMEOUT, pin.renew_if_due()).await;
        if !matches!(renewed, Ok(Ok(()))) {
            tracing::warn!(?renewed, "cannot pause garbage collection for a backup");
        }
    }
}

/// The blob records of the backup's snapshot, a page at a time.
struct BlobRecords {
    source: Option<SnapshotBlobs>,
    page: std::vec::IntoIter<BlobRecord>,
}

impl BlobRecords {
    async fn next(&mut self) -> Result<Option<BlobRecord>, Error> {
        if self.page.as_slice().is_empty()
            && let Some(mut source) = self.source.take()
        {
            let read = spawn_blocking(move || (source.read(PAGE_ROWS_MAX), source)).await;
            let (page, source) = read.expect("reading a snapshot should not panic");
            self.page = page?.into_iter();
            self.source = Some(source);
        }
        Ok(self.page.next())
    }
}

struct Writer<'a> {
    operation: cluster::state::Operation,
    encoder: Encoder,
    out: &'a ChunkSender,
}

impl Writer<'_> {
    /// Sends a record. Returns false if the receiver has been dropped.
    async fn write(&mut self, record: Record) -> bool {
        let bytes = self.encoder.record(&BackupRecord {
            record: Some(record),
        });
        self.operation.advance(bytes.len() as u64);
        self.out.send(Ok(bytes)).await.is_ok()
    }
}
