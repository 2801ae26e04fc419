//! `mcp-v8 admin backup`: full backups in one file, and incremental backups in a directory or a bucket.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::Duration;

use base::erased::spawn_blocking;
use bytes::Bytes;
use cluster::proto::backup_client::BackupClient;
use cluster::proto::{SaveBackupReply, SaveBackupRequest};
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use serde::Serialize;
use storage::{BlobError, BlobId, ObjectUrl};
use stored_data::backup;
use stored_data::backup::{BucketRepository, Repository, Summary, Target};
use tonic::Status;

use super::args::OutputFormat;
use super::connection::Connection;
use super::error::{AdminError, RetryDecision, failure_message, is_audit_refusal, retry_decision};
use super::location::BackupLocation;
use super::patience::Patience;
use super::print::print;
use crate::cli::Exit;
use crate::cli::progress::Progress;

/// Maximum time to wait for the next chunk of a backup, or the next report of progress, before giving up on the node.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Serialize)]
struct BackupReport {
    file: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<u64>,
    cluster_id: String,
    index: u64,
    state_hash: String,
    created_ms: u64,
    version: String,
    blobs: u64,
    blob_bytes: u64,
    partial: bool,
    missing_blobs: Vec<String>,
    affected_sessions: Vec<String>,
}

impl BackupReport {
    fn new(location: &BackupLocation, summary: Summary) -> Self {
        let bytes = match location {
            BackupLocation::Path(file) => file.metadata().ok().map(|it| it.len()),
            BackupLocation::Bucket(_) => None,
        };
        Self {
            file: location.to_string(),
            bytes,
            cluster_id: summary.cluster_id,
            index: summary.index,
            state_hash: summary.state_hash,
            created_ms: summary.created_ms,
            version: summary.version,
            blobs: summary.blobs,
            blob_bytes: summary.blob_bytes,
            partial: summary.losses.is_some(),
            missing_blobs: summary.omitted.iter().map(ToString::to_string).collect(),
            affected_sessions: summary.losses.unwrap_or_default().sessions,
        }
    }

    fn text(&self) -> String {
        let verdict = if self.partial { "partial" } else { "verified" };
        format!(
            "{}: cluster {} up to index {}, state {}, {} blobs with {} bytes; {verdict}",
            self.file, self.cluster_id, self.index, self.state_hash, self.blobs, self.blob_bytes,
        )
    }
}

#[derive(Serialize)]
struct RestoreReport<'a> {
    directory: &'a Path,
    cluster_id: String,
    node: u64,
    index: u64,
    state_hash: String,
    partial: bool,
    affected_sessions: Vec<String>,
}

/// Why a backup could not be saved: the node failed, or storing it failed on this side.
enum SaveError {
    Node(Status),
    Here(backup::Error),
    File(AdminError),
}

/// The chunks of a backup, as they arrive from a node.
type BackupChunks = BoxStream<'static, Result<Bytes, SaveError>>;

impl From<backup::Error> for SaveError {
    fn from(error: backup::Error) -> Self {
        Self::Here(error)
    }
}

/// Saves an incremental backup in `location`, skipping the blobs that are already there, and then verifies it.
pub async fn save_into(
    connection: &Connection,
    form: OutputFormat,
    location: &BackupLocation,
    keep: Option<usize>,
) -> Result<Exit, AdminError> {
    match location {
        BackupLocation::Path(directory) => {
            save_into_directory(connection, form, directory, keep).await
        }
        // Pruning deletes shared blobs, which needs exclusive access, and a bucket cannot be locked.
        BackupLocation::Bucket(_) if keep.is_some() => Err(AdminError::Refused {
            message: format!(
                "--keep works only with directories, and {location} is a bucket: omit --keep"
            ),
        }),
        BackupLocation::Bucket(url) => save_into_bucket(connection, form, url).await,
    }
}

async fn save_into_bucket(
    connection: &Connection,
    form: OutputFormat,
    url: &ObjectUrl,
) -> Result<Exit, AdminError> {
    let repository = BucketRepository::open(url.clone()).await;
    let repository = repository.map_err(|error| to_admin_error(&error))?;
    let save = async |have: Result<BTreeSet<BlobId>, backup::Error>| {
        let have = have.map_err(|error| to_admin_error(&error))?;
        let stored = stream_backup(connection, &have, async |chunks| {
            repository.store(chunks).await
        });
        stored.await.map(BackupLocation::Bucket)
    };
    let location = save(repository.stored_blobs().await).await?;
    match read_summary(&location).await {
        Ok(summary) => report(form, &location, summary),
        // Downloading every blob of the prefix is expensive, so that waits until one is known to be damaged.
        Err(backup::Error::Storage(error))
            if error.is_cold() || matches!(error, BlobError::DamagedInBucket { .. }) =>
        {
            eprintln!("mcp-v8: warning: {error}; copying the damaged blobs again");
            verify(form, &save(repository.intact_blobs().await).await?).await
        }
        Err(error) => Err(to_admin_error(&error)),
    }
}

async fn save_into_directory(
    connection: &Connection,
    form: OutputFormat,
    directory: &Path,
    keep: Option<usize>,
) -> Result<Exit, AdminError> {
    let wanted = directory.to_owned();
    let opened = spawn_blocking(move || Repository::open(&wanted)).await;
    let repository = opened.expect("opening a directory does not panic");
    let repository = repository.map_err(|error| to_admin_error(&error))?;
    let have = repository
        .intact_blobs()
        .await
        .map_err(|error| to_admin_error(&error))?;
    let taken = stream_backup(connection, &have, async |chunks| {
        repository.store(chunks).await
    });
    let stored = taken.await?;
    let location = BackupLocation::Path(stored.path.clone());
    let kept = spawn_blocking(move || {
        let summary = repository.verify(&stored)?;
        if let Some(count) = keep {
            repository.prune(&stored, count)?;
        }
        Ok(summary)
    });
    let summary = kept.await.expect("verifying does not panic");
    let summary = summary.map_err(|error| to_admin_error(&error))?;
    report(form, &location, summary)
}

/// Prints a backup's summary. A partial backup is a failure.
fn report(
    form: OutputFormat,
    location: &BackupLocation,
    summary: Summary,
) -> Result<Exit, AdminError> {
    let losses = summary.losses.as_ref().map(backup::describe_losses);
    print(
        form,
        &BackupReport::new(location, summary),
        BackupReport::text,
    )?;
    match losses {
        None => Ok(Exit::Completed),
        Some(losses) => Err(AdminError::Refused {
            message: format!(
                "{losses}; it holds everything else, and restoring it needs --allow-partial"
            ),
        }),
    }
}

/// Streams a backup to `into` from the first endpoint that can provide one. Blobs in `have` are left out.
async fn stream_backup<T>(
    connection: &Connection,
    have: &BTreeSet<BlobId>,
    into: impl AsyncFn(BackupChunks) -> Result<T, SaveError>,
) -> Result<T, AdminError> {
    let have: Vec<u8> = have.iter().flat_map(|blob| blob.0).collect();
    let mut last = String::new();
    let mut failure = None;
    for channel in connection.channels() {
        let request = SaveBackupRequest {
            have: have.clone(),
            allow_partial: true,
        };
        let taken = match BackupClient::new(channel).save(request).await {
            Ok(chunks) => into(chunk_stream(chunks.into_inner()))
                .await
                .inspect_err(|error| {
                    if let SaveError::Node(status) = error {
                        failure = Some(format!("the backup failed: {}", status.message()));
                    }
                }),
            Err(status) => Err(SaveError::Node(status)),
        };
        match taken {
            Ok(taken) => return Ok(taken),
            Err(SaveError::File(error)) => return Err(error),
            Err(SaveError::Here(error)) => return Err(to_admin_error(&error)),
            Err(SaveError::Node(status)) => match retry_decision(&status) {
                RetryDecision::Final(error) => return Err(error),
                RetryDecision::Again if is_audit_refusal(&status) => {
                    failure = Some(failure_message(&status))
                }
                RetryDecision::Again => last = failure_message(&status),
            },
        }
    }
    Err(failure.map_or_else(
        || connection.no_answer(last),
        |message| AdminError::Refused { message },
    ))
}

fn chunk_stream(chunks: tonic::Streaming<SaveBackupReply>) -> BackupChunks {
    let state = Some((chunks, Patience::new(CHUNK_TIMEOUT)));
    let chunks = futures::stream::unfold(state, async |state| {
        let (mut chunks, patience) = state?;
        match tokio::time::timeout(CHUNK_TIMEOUT, chunks.message()).await {
            Ok(Ok(Some(chunk))) => {
                patience.observe(chunk.progress);
                Some((Ok(chunk.data), Some((chunks, patience))))
            }
            Ok(Ok(None)) => None,
            Ok(Err(status)) => Some((Err(SaveError::Node(status)), None)),
            Err(_) => Some((Err(SaveError::Node(stalled_status())), None)),
        }
    });
    let chunks: BackupChunks = chunks.boxed();
    let mut progress = Progress::start("Saving", None);
    let count = move |chunk: &Bytes| progress.advance(chunk.len());
    chunks.inspect_ok(count).boxed()
}

fn stalled_status() -> Status {
    Status::deadline_exceeded("the node stopped sending the backup")
}

/// Saves a full backup to a new file, from the first endpoint that can provide one, and then verifies it.
pub async fn save(
    connection: &Connection,
    form: OutputFormat,
    file: &Path,
) -> Result<Exit, AdminError> {
    let unwritable = |source| {
        SaveError::File(AdminError::File {
            path: file.to_owned(),
            source,
        })
    };
    stream_backup(connection, &BTreeSet::new(), async |mut chunks| {
        let created = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(file);
        let mut output = created.map_err(unwritable)?;
        let written = async {
            while let Some(chunk) = chunks.next().await {
                output.write_all(&chunk?).map_err(unwritable)?;
            }
            output.sync_all().map_err(unwritable)
        };
        written.await.inspect_err(|_| {
            // Do not leave an unfinished backup behind.
            let _ = std::fs::remove_file(file);
        })
    })
    .await?;
    verify(form, &BackupLocation::Path(file.to_owned())).await
}

/// Reads and verifies a whole backup, and prints its summary.
pub async fn verify(form: OutputFormat, location: &BackupLocation) -> Result<Exit, AdminError> {
    let summary = read_summary(location).await;
    report(
        form,
        location,
        summary.map_err(|error| to_admin_error(&error))?,
    )
}

async fn read_summary(location: &BackupLocation) -> Result<Summary, backup::Error> {
    let source = location.source().await?;
    let verified = spawn_blocking(move || backup::verify(&source)).await;
    verified.expect("verifying does not panic")
}

/// Restores a backup into `directory`, as the data directory of a new cluster's first node.
pub async fn restore(
    form: OutputFormat,
    location: &BackupLocation,
    directory: &Path,
    node_id: Option<&str>,
    allow_partial: bool,
    pauses_tasks: bool,
) -> Result<Exit, AdminError> {
    let name = node_id.map(str::parse).transpose();
    let name = name.map_err(|error: base::ids::MalformedName| AdminError::Refused {
        message: error.to_string(),
    })?;
    let target = Target {
        directory: directory.to_owned(),
        name,
        address: String::new(),
        pauses_tasks,
    };
    let source = location
        .source()
        .await
        .map_err(|error| to_admin_error(&error))?;
    let restored = backup::restore(source, target, allow_partial).await;
    let (summary, restored) = restored.map_err(|error| to_admin_error(&error))?;
    if let Some(losses) = &summary.losses {
        eprintln!("mcp-v8: warning: {}", backup::describe_losses(losses));
    }
    let holds_tasks = restored.holds_tasks;
    let restored = RestoreReport {
        directory,
        cluster_id: restored.cluster_id.to_string(),
        node: restored.node,
        index: restored.index,
        state_hash: summary.state_hash,
        partial: summary.losses.is_some(),
        affected_sessions: summary.losses.unwrap_or_default().sessions,
    };
    print(form, &restored, |it| {
        format!(
            "{} is now the data directory of node {} in cluster {}: start a node with it, then let other nodes join",
            it.directory.display(),
            node_id.map_or_else(|| it.node.to_string(), str::to_owned),
            it.cluster_id
        )
    })?;
    super::tasks::explain_pause(pauses_tasks, holds_tasks);
    eprintln!(
        "mcp-v8: warning: API keys that were revoked after the backup work again, and data that was erased since is back: revoke \
         and erase them again before you admit clients"
    );
    eprintln!("mcp-v8: with --s3-bucket, start the restored cluster under a new --s3-prefix");
    Ok(Exit::Completed)
}

fn to_admin_error(error: &backup::Error) -> AdminError {
    AdminError::Refused {
        message: error.to_string(),
    }
}
