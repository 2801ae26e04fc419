//! Background loops that live as long as the node.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio_util::task::AbortOnDropHandle;

use crate::erased;

/// A group of named jobs, which stop together. Cheap to clone; dropping the last clone aborts them.
#[derive(Clone)]
pub struct Jobs {
    /// In the order of their start, or `None` once the group is stopped.
    running: Arc<Mutex<Option<Vec<AbortOnDropHandle<()>>>>>,
    on_panic: Arc<dyn Fn(JobPanic) + Send + Sync>,
}

/// A job has panicked, so its work is no longer done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the background job \"{name}\" panicked: {message}")]
pub struct JobPanic {
    /// The job's name.
    pub name: &'static str,
    /// The panic's message.
    pub message: String,
}

impl Jobs {
    /// Creates an empty group. `on_panic` should stop the node, which must not look healthy without one of its jobs.
    pub fn new(on_panic: impl Fn(JobPanic) + Send + Sync + 'static) -> Self {
        Self {
            running: Arc::new(Mutex::new(Some(Vec::new()))),
            on_panic: Arc::new(on_panic),
        }
    }

    /// Creates another group that reports panics in the same way, for jobs that must stop at another time.
    #[must_use]
    pub fn new_group(&self) -> Self {
        Self {
            running: Arc::new(Mutex::new(Some(Vec::new()))),
            on_panic: Arc::clone(&self.on_panic),
        }
    }

    /// Runs `job` until it returns or the group stops. A group that has stopped starts nothing.
    pub fn spawn(&self, name: &'static str, job: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(name, Box::pin(job));
    }

    fn spawn_boxed(&self, name: &'static str, job: BoxFuture<'static, ()>) {
        let on_panic = Arc::clone(&self.on_panic);
        let supervised = async move {
            if let Err(payload) = AssertUnwindSafe(job).catch_unwind().await {
                let message = panic_message(&*payload).to_owned();
                on_panic(JobPanic { name, message });
            }
        };
        if let Some(running) = &mut *self.running() {
            running.retain(|task| !task.is_finished());
            running.push(AbortOnDropHandle::new(erased::spawn(supervised)));
        }
    }

    /// Cancels the jobs, the newest first. Each is dropped before an earlier one, which it may depend on, is cancelled.
    pub async fn stop(&self) {
        let running = self.running().take();
        for task in running.into_iter().flatten().rev() {
            task.abort();
            // The error is the cancellation.
            drop(task.await);
        }
    }

    fn running(&self) -> MutexGuard<'_, Option<Vec<AbortOnDropHandle<()>>>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn panic_message(payload: &(dyn Any + Send)) -> &str {
    let formatted = payload.downcast_ref::<String>().map(String::as_str);
    let literal = payload.downcast_ref::<&str>().copied();
    formatted.or(literal).unwrap_or("no message")
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::sync::mpsc;

    use super::*;

    /// Sends its name when it is dropped.
    struct DropNotice(&'static str, mpsc::Sender<&'static str>);

    impl Drop for DropNotice {
        fn drop(&mut self) {
            self.1.try_send(self.0).unwrap();
        }
    }

    #[tokio::test]
    async fn jobs_stop_in_reverse_order() {
        let jobs = Jobs::new(|_| {});
        let (sender, mut dropped) = mpsc::channel(4);
        let start = |name| {
            let notice = DropNotice(name, sender.clone());
            jobs.spawn(name, async move {
                pending::<()>().await;
                drop(notice);
            });
        };
        for name in ["first", "second", "third"] {
            start(name);
        }
        jobs.new_group().stop().await;
        assert!(dropped.is_empty());
        jobs.stop().await;
        start("late");
        for name in ["third", "second", "first", "late"] {
            assert_eq!(dropped.try_recv(), Ok(name));
        }
    }

    #[tokio::test]
    async fn a_panic_is_reported_with_the_name_of_its_job() {
        let (sender, mut panics) = mpsc::channel(4);
        let jobs = Jobs::new(move |panic| sender.try_send(panic).unwrap()).new_group();
        jobs.spawn("finite", async {});
        jobs.spawn("repair", async { panic!("no blob") });
        assert_eq!(
            panics.recv().await.unwrap().to_string(),
            "the background job \"repair\" panicked: no blob"
        );
        jobs.stop().await;
        assert!(panics.is_empty());
    }
}
