//! Gives the memory of idle processes back when the node's memory budget asks for it.

use std::sync::Weak;

use futures::future::join_all;
use supervisor::memory_budget::{Shortfall, Urgency};
use tokio::sync::watch;

use crate::warm::WarmProcess;
use crate::{Inner, PYTHON_TEMPLATE_PREFIX, Sessions};

pub(super) async fn run(sessions: Weak<Inner>, mut shortfalls: watch::Receiver<Shortfall>) {
    while shortfalls.changed().await.is_ok()
        && let Some(inner) = sessions.upgrade()
    {
        let shortfall = *shortfalls.borrow_and_update();
        Box::pin(inner.relieve(shortfall)).await;
        // Readings from before the end of the eviction would cause a second one.
        shortfalls.mark_unchanged();
    }
}

impl Inner {
    /// Closes the process of a run that has to wait for memory, unless that would free little.
    pub(super) async fn keep_if_small(&self, process: WarmProcess) -> Option<WarmProcess> {
        if !self.memory.is_large(process.exclusive_bytes()) {
            return Some(process);
        }
        process.into_session().close().await;
        None
    }

    /// Evicts idle sessions, and templates only as a last resort, because every later run would reload them.
    async fn relieve(&self, shortfall: Shortfall) {
        let is_critical = shortfall.urgency == Urgency::Critical;
        let mut victims = self.warm.take_bytes(shortfall.bytes, false);
        if victims.is_empty() && is_critical {
            if self.templates.evict_oldest(|_| true) {
                drop(self.memory.begin_eviction());
                return;
            }
            victims = self.warm.take_bytes(shortfall.bytes, true);
        }
        if victims.is_empty() {
            return;
        }
        let _eviction = self.memory.begin_eviction();
        self.metrics.warm(self.warm.count(), self.warm.bytes());
        let may_cache = shortfall.urgency == Urgency::Low;
        let closed = victims.into_iter();
        join_all(closed.map(|victim| self.close_evicted(victim, may_cache))).await;
    }
}

impl Sessions {
    /// The memory of the templates that any run may start from without naming one.
    pub fn implicit_template_bytes(&self) -> u64 {
        let templates = self.inner.cluster.state().templates();
        let engine = self.inner.engines.own().id();
        let implicit = templates.all().filter(|template| {
            template.engine_id == engine.0
                && (template.name == crate::DEFAULT_TEMPLATE
                    || template.name.starts_with(PYTHON_TEMPLATE_PREFIX))
        });
        implicit.map(|template| template.memory_bytes).sum()
    }
}
