//! Background loops that live as long as the node.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

use crate::erased;

/// A group of named jobs, which stop together. Cheap to clone; dropping the last clone aborts them.
///
/// The default group is for a component that starts before its node, or without one. See [`Self::report_to`].
#[derive(Clone)]
pub struct Jobs {
    /// In the order of their start, or `None` once the group is stopped.
    running: Arc<Mutex<Option<Vec<AbortOnDropHandle<()>>>>>,
    reporter: Reporter,
}

/// Where the panics of related groups go.
#[derive(Clone, Default)]
struct Reporter(Arc<Mutex<ReporterState>>);

#[derive(Default)]
struct ReporterState {
    on_panic: Option<Arc<dyn Fn(JobPanic) + Send + Sync>>,
    /// The first panic from before `on_panic` was set.
    unreported: Option<JobPanic>,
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

impl Default for Jobs {
    fn default() -> Self {
        Self::with_reporter(Reporter::default())
    }
}

impl Jobs {
    /// Creates an empty group. `on_panic` should stop the node, which must not look healthy without one of its jobs.
    pub fn new(on_panic: impl Fn(JobPanic) + Send + Sync + 'static) -> Self {
        let jobs = Self::default();
        jobs.reporter.set_handler(Arc::new(on_panic));
        jobs
    }

    /// Creates another group that reports panics in the same way, for jobs that must stop at another time.
    #[must_use]
    pub fn new_group(&self) -> Self {
        Self::with_reporter(self.reporter.clone())
    }

    fn with_reporter(reporter: Reporter) -> Self {
        Self {
            running: Arc::new(Mutex::new(Some(Vec::new()))),
            reporter,
        }
    }

    /// Reports this group's panics as `node` does its own, including one that has already happened.
    pub fn report_to(&self, node: &Self) {
        let node = node.reporter.clone();
        self.reporter
            .set_handler(Arc::new(move |panic| node.report(panic)));
    }

    /// Wraps a loop that needs a thread of its own, so that its panic is reported. The group cannot stop it.
    pub fn supervise_thread<Job: FnOnce()>(
        &self,
        name: &'static str,
        job: Job,
    ) -> impl FnOnce() + use<Job> {
        let reporter = self.reporter.clone();
        move || {
            if let Err(payload) = catch_unwind(AssertUnwindSafe(job)) {
                reporter.report(JobPanic::new(name, &*payload));
            }
        }
    }

    /// Runs `job` until it returns or the group stops. A group that has stopped starts nothing.
    pub fn spawn(&self, name: &'static str, job: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(name, Box::pin(job));
    }

    /// Like [`Self::spawn`], on another runtime than the current one.
    pub fn spawn_on(
        &self,
        runtime: &Handle,
        name: &'static str,
        job: impl Future<Output = ()> + Send + 'static,
    ) {
        let _entered = runtime.enter();
        self.spawn(name, job);
    }

    fn spawn_boxed(&self, name: &'static str, job: BoxFuture<'static, ()>) {
        let reporter = self.reporter.clone();
        let supervised = async move {
            if let Err(payload) = AssertUnwindSafe(job).catch_unwind().await {
                reporter.report(JobPanic::new(name, &*payload));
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

impl Reporter {
    fn set_handler(&self, on_panic: Arc<dyn Fn(JobPanic) + Send + Sync>) {
        let mut state = self.state();
        state.on_panic = Some(on_panic);
        let unreported = state.unreported.take();
        drop(state);
        if let Some(panic) = unreported {
            self.report(panic);
        }
    }

    fn report(&self, panic: JobPanic) {
        let mut state = self.state();
        let Some(on_panic) = state.on_panic.clone() else {
            state.unreported.get_or_insert(panic);
            return;
        };
        drop(state);
        on_panic(panic);
    }

    fn state(&self) -> MutexGuard<'_, ReporterState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl JobPanic {
    fn new(name: &'static str, payload: &(dyn Any + Send)) -> Self {
        let formatted = payload.downcast_ref::<String>().map(String::as_str);
        let literal = payload.downcast_ref::<&str>().copied();
        let message = formatted.or(literal).unwrap_or("no message").to_owned();
        Self { name, message }
    }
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

    #[tokio::test]
    async fn a_group_that_starts_before_its_node_reports_earlier_and_later_panics() {
        let (sender, mut panics) = mpsc::channel(4);
        let node = Jobs::new(move |panic| sender.try_send(panic).unwrap());
        let early = Jobs::default();
        let thread = std::thread::spawn(early.supervise_thread("thread", || panic!("first")));
        thread.join().unwrap();
        early.report_to(&node);
        early.spawn("task", async { panic!("second") });
        for expected in [("thread", "first"), ("task", "second")] {
            let panic = panics.recv().await.unwrap();
            assert_eq!((panic.name, panic.message.as_str()), expected);
        }
    }
}
