//! Prometheus metrics for tasks.

use cluster::proto::TaskCounts;
use prometheus::{IntCounterVec, IntGaugeVec, Opts, Registry};

/// Metrics for the number of tasks in the cluster and the outcomes of attempts on this node.
#[derive(Clone, Debug)]
pub struct TaskMetrics {
    tasks: IntGaugeVec,
    attempts: IntCounterVec,
}

/// The outcome of an attempt on this node.
#[derive(Clone, Copy, Debug)]
pub(super) enum AttemptResult {
    Succeeded,
    Failed,
    /// The task was cancelled, and the attempt has cleaned up.
    Cancelled,
    /// The attempt did not run to completion, or the task was reassigned to another node.
    Lost,
}

impl AttemptResult {
    const ALL: [Self; 4] = [Self::Succeeded, Self::Failed, Self::Cancelled, Self::Lost];

    fn as_str(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
            Self::Lost => "lost",
        }
    }
}

impl TaskMetrics {
    pub(super) fn new() -> Self {
        let tasks = Opts::new(
            "mcp_v8_tasks",
            "Tasks in the cluster by state, as seen by this node. Ended tasks count until they are deleted.",
        );
        let attempts = Opts::new(
            "mcp_v8_task_attempts_total",
            "Task attempts finished on this node, by outcome.",
        );
        let metrics = Self {
            tasks: IntGaugeVec::new(tasks, &["state"]).expect("the name is valid"),
            attempts: IntCounterVec::new(attempts, &["end"]).expect("the name is valid"),
        };
        // Export every label value from the start, even while its count is zero.
        for end in AttemptResult::ALL {
            metrics.attempts.with_label_values(&[end.as_str()]);
        }
        metrics
    }

    /// Adds the metrics to a registry.
    ///
    /// # Errors
    /// Fails if they are already registered.
    pub fn register(&self, registry: &Registry) -> prometheus::Result<()> {
        registry.register(Box::new(self.tasks.clone()))?;
        registry.register(Box::new(self.attempts.clone()))
    }

    pub(super) fn set_counts(&self, counts: &TaskCounts) {
        for (state, count) in [
            ("scheduled", counts.scheduled),
            ("queued", counts.queued),
            ("running", counts.running),
            ("waiting", counts.waiting),
            ("ended", counts.ended),
        ] {
            let count = i64::try_from(count).unwrap_or(i64::MAX);
            self.tasks.with_label_values(&[state]).set(count);
        }
    }

    pub(super) fn count_attempt(&self, end: AttemptResult) {
        self.attempts.with_label_values(&[end.as_str()]).inc();
    }
}
