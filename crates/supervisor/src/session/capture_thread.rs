//! A dedicated thread for capturing session runs.

use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::{io, thread};

use base::erased::spawn_blocking;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::process::priority::{Priority, SchedulingClass};

type Job = Box<dyn FnOnce() + Send>;

/// The thread that captures the state after a run. It exits when this value is dropped.
///
/// The runtime rotates through its blocking threads, so each capture would land on a thread whose memory has been
/// released in the meantime. That accounts for half the capture time of a small run.
#[derive(Debug)]
pub struct CaptureThread {
    jobs: SyncSender<(SchedulingClass, Job)>,
}

impl CaptureThread {
    /// Starts the thread. Its jobs run in the context of the caller's runtime.
    ///
    /// # Errors
    /// The thread cannot be created.
    pub fn start() -> io::Result<Self> {
        // A rendezvous channel: a job is accepted immediately or not at all.
        let (jobs, taken) = sync_channel::<(SchedulingClass, Job)>(0);
        let runtime = Handle::current();
        thread::Builder::new()
            .name("capture".to_owned())
            .spawn(move || {
                let _entered = runtime.enter();
                let mut priority = Priority::of_this_thread();
                for (share, job) in taken {
                    priority.set(share);
                    job();
                }
            })?;
        Ok(Self { jobs })
    }

    /// Runs a blocking job and returns its result. The job's follow-up closure runs afterwards and is not awaited. The
    /// job runs on this thread with the run's scheduling class, or on the runtime's blocking pool if this one is busy.
    pub async fn run<T, Rest>(
        &self,
        share: SchedulingClass,
        job: impl FnOnce() -> (T, Rest) + Send + 'static,
    ) -> T
    where
        T: Send + 'static,
        Rest: FnOnce(),
    {
        let (done, result) = oneshot::channel();
        let job: Job = Box::new(move || {
            let (result, rest) = job();
            drop(done.send(result));
            rest();
        });
        if let Err(TrySendError::Full((_, job)) | TrySendError::Disconnected((_, job))) =
            self.jobs.try_send((share, job))
        {
            drop(spawn_blocking(job));
        }
        result.await.expect("reading a process should not panic")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    fn thread_name() -> (Option<String>, impl FnOnce()) {
        (thread::current().name().map(str::to_owned), || {})
    }

    #[tokio::test]
    async fn falls_back_to_blocking_pool_when_busy() {
        let thread = CaptureThread::start().expect("start the thread");
        // The thread may not be waiting for jobs yet.
        while thread
            .run(SchedulingClass::Even, thread_name)
            .await
            .as_deref()
            != Some("capture")
        {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let (end, ended) = mpsc::channel::<()>();
        let here = || thread::current().id();
        let busy = thread.run(SchedulingClass::Even, move || {
            ((ended.recv().is_err(), here()), || {})
        });
        let other = async {
            let other = thread
                .run(SchedulingClass::Even, move || (here(), || {}))
                .await;
            drop(end);
            other
        };
        // Which job gets the capture thread depends on whether that thread is already waiting again.
        let ((was_busy, one), other) = tokio::join!(busy, other);
        assert!(was_busy);
        assert_ne!(one, other);
    }

    #[tokio::test]
    async fn only_capture_thread_takes_the_run_priority() {
        const BATCH: &str = "3";
        let seen = || {
            let stat =
                std::fs::read_to_string("/proc/thread-self/stat").expect("the process is alive");
            let (_, fields) = stat.rsplit_once(')').expect("stat contains a command name");
            let is_batch = fields.split(' ').nth(39) == Some(BATCH);
            ((thread_name().0, is_batch), || {})
        };
        let thread = CaptureThread::start().expect("start the thread");
        for share in [SchedulingClass::Rest, SchedulingClass::Even] {
            loop {
                let (name, is_batch) = thread.run(share, seen).await;
                let is_here = name.as_deref() == Some("capture");
                assert_eq!(is_batch, is_here && share == SchedulingClass::Rest);
                if is_here {
                    break;
                }
            }
        }
    }
}
