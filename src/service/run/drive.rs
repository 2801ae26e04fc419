//! An execution from its place in the queue to its end.

use std::sync::Arc;

use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

use super::admission::{Admitted, Place, RequestBytes};
use super::limits::Limits;
use super::record::{End, Record};
use super::runs::Inner;
use super::{Error, StoredReply, outcome};
use crate::service::workspace::Workspace;
use crate::workers::{Outcome, RunRequest};

/// The work of one execution. It belongs to no caller: dropped half-way, it could leave a record without an end.
pub(super) type Drive = BoxFuture<'static, ()>;

/// Drives it for the caller who waits. When that one goes away it is stopped, and goes on alone until its process is gone.
pub(super) fn attached(drive: Drive, cancel: CancellationToken) -> impl Future<Output = ()> {
    struct Left(Option<Drive>, CancellationToken);
    impl Drop for Left {
        fn drop(&mut self) {
            // Without a runtime everything ends anyway, and `EndsAnyway` ends the record.
            if let Some((drive, runtime)) = self
                .0
                .take()
                .and_then(|it| Some((it, Handle::try_current().ok()?)))
            {
                self.1.cancel();
                runtime.spawn(drive);
            }
        }
    }
    let left = Left(Some(drive), cancel);
    async move {
        let mut left = left;
        left.0.as_mut().expect("it has not ended").await;
        left.0 = None;
    }
}

/// Ends the record of a drive that panicked or was dropped by the runtime's end.
pub(super) struct EndsAnyway {
    pub(super) inner: Arc<Inner>,
    pub(super) record: Arc<Record>,
    pub(super) workspace: Arc<Workspace>,
    pub(super) _request: RequestBytes,
}

impl Drop for EndsAnyway {
    fn drop(&mut self) {
        // The usual case: it has ended, and this does nothing.
        if !self.record.status().is_final() {
            self.inner.finish(&self.record, outcome::lost());
        }
    }
}

impl EndsAnyway {
    /// What the caller is told of a process that has ended so. An error where it has not taken the request's files.
    pub(super) async fn reply(
        &self,
        ended: Outcome,
        limits: &Limits,
    ) -> Result<StoredReply, Error> {
        let (mut delivered, mut warnings) = (None, Vec::new());
        if let Outcome::Done(done) = &ended {
            let bytes_max = limits.run.result_bytes_max;
            delivered = self
                .workspace
                .deliver(done, bytes_max, &mut warnings)
                .await?;
        }
        let mut reply = outcome::reply(ended, limits, &self.inner.config);
        reply.delivered = delivered;
        reply.warnings.append(&mut warnings);
        Ok(reply)
    }

    /// Waits for a place among those that run. None when it was stopped before.
    pub(super) async fn place(&self, admitted: Admitted) -> Option<Place> {
        match admitted {
            Admitted::Now(place) => Some(place),
            Admitted::Queued(slot) => tokio::select! {
                biased;
                () = self.record.cancel.cancelled() => {
                    self.inner.finish(&self.record, outcome::cancelled());
                    None
                }
                place = slot.place() => Some(place),
            },
        }
    }
}

/// An execution without a state: it needs a place among those that run, and nothing else.
pub(super) async fn alone(
    guard: EndsAnyway,
    admitted: Admitted,
    mut request: RunRequest,
    limits: Limits,
) {
    let Some(place) = guard.place(admitted).await else {
        return;
    };
    let EndsAnyway { inner, record, .. } = &guard;
    if !record.begin() {
        return;
    }
    record.seat.take(place);
    request.files = Some(guard.workspace.terms(false).await);
    let ended = inner
        .workers
        .run(request, &**record, record.cancel.clone())
        .instrument(tracing::debug_span!("run"))
        .await;
    record.seat.leave();
    match ended {
        Ok(ended) => {
            record.used(ended.cpu);
            let reply = guard.reply(ended.outcome, &limits).await;
            let mut end = reply.map_or_else(End::from, End::from);
            end.duration = Some(ended.duration);
            inner.finish(record, end);
        }
        Err(error) => {
            tracing::warn!(execution_id = %record.id, %error, "no worker for an execution");
            let reason = error.to_string().into();
            inner.finish(record, Error::Unavailable { reason });
        }
    }
}
