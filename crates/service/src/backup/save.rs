//! Produces the byte stream of a backup.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use cluster::archive::SnapshotSummary;
use cluster::proto::backup_record::Record;
use cluster::proto::{BackupBlob, BackupEnd, BackupHeader, BackupRecord};
use cluster::state::HISTORY_PACKS;
use common::erased::spawn_blocking;
use common::util::record_file::Encoder;
use storage::BlobId;
use tokio::io::AsyncReadExt as _;
use tokio::sync::mpsc;

use super::file::{CHUNK_BYTES, MAGIC};
use super::{Backups, Error};
use crate::blobs::CollectionPin;

/// Maximum wait for the pin that protects the blobs of a backup.
const PIN_TIMEOUT: Duration = Duration::from_secs(5);

type ChunkSender = mpsc::Sender<Result<Bytes, Error>>;

/// Sends a backup in chunks. Stops early if the receiver is dropped.
pub(super) async fn save(
    backups: &Backups,
    have: &BTreeSet<BlobId>,
    out: &ChunkSender,
) -> Result<(), Error> {
    let cluster_id = backups.cluster.cluster_id().ok_or(Error::NotMember)?;
    let mut pin = CollectionPin::for_backup(backups.cluster.clone());
    renew(backups, &mut pin).await;
    let (index, file) = backups.cluster.state().export().await?;
    let read = file.clone();
    let contents = spawn_blocking(move || SnapshotSummary::of(&read)).await;
    let contents = contents.expect("reading a snapshot should not panic")?;
    let mut writer = Writer {
        encoder: Encoder::new(MAGIC),
        out,
    };
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let header = BackupHeader {
        cluster_id: cluster_id.to_vec(),
        index,
        created_ms: now.map_or(0, |now| u64::try_from(now.as_millis()).unwrap_or(u64::MAX)),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        state_bytes: file.size(),
        blobs: contents.blobs.len() as u64,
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
    for record in contents.blobs {
        renew(backups, &mut pin).await;
        let id = BlobId::try_from(&record.hash[..]).map_err(|_| {
            let fault = cluster::state::SnapshotFault::Row;
            Error::State(fault.into())
        })?;
        let beside = have.contains(&id);
        let blob = BackupBlob {
            hash: record.hash,
            size: record.size,
            beside,
        };
        if !writer.write(Record::Blob(blob)).await {
            return Ok(());
        }
        if beside {
            continue;
        }
        let bytes = backups.blobs.get(id).await?;
        for start in (0..bytes.len()).step_by(CHUNK_BYTES) {
            let data = bytes.slice(start..bytes.len().min(start + CHUNK_BYTES));
            if !writer.write(Record::Data(data)).await {
                return Ok(());
            }
        }
    }
    let sha256 = writer.encoder.sha256();
    writer.write(Record::End(BackupEnd { sha256 })).await;
    Ok(())
}

/// Keeps garbage collection from deleting replaced history packs that the backup has not read yet. A backup must work
/// without a leader too, and must not raise the feature level. Without the pin, it fails if one of its blobs is deleted.
async fn renew(backups: &Backups, pin: &mut CollectionPin) {
    let cluster = &backups.cluster;
    if cluster.leader().is_some() && cluster.state().applied_level() >= HISTORY_PACKS {
        let renewed = tokio::time::timeout(PIN_TIMEOUT, pin.renew_if_due()).await;
        if !matches!(renewed, Ok(Ok(()))) {
            tracing::warn!(?renewed, "cannot pause garbage collection for a backup");
        }
    }
}

struct Writer<'a> {
    encoder: Encoder,
    out: &'a ChunkSender,
}

impl Writer<'_> {
    /// Sends a record. Returns false if the receiver has been dropped.
    async fn write(&mut self, record: Record) -> bool {
        let bytes = self.encoder.record(&BackupRecord {
            record: Some(record),
        });
        self.out.send(Ok(bytes)).await.is_ok()
    }
}
