//! Calls into `js/run/connections.js`. A flag in the shared words spares these calls in heaps without connections.

use super::shared::LoopFlag;
use super::{Prelude, host};

impl Prelude {
    fn has_connections(&self) -> bool {
        self.shared.has_flag(LoopFlag::Connections)
    }

    /// Asks the node for the connections that the heap has left open. Returns whether any has ended since.
    pub fn resume_connections(&self, scope: &mut v8::PinScope<'_, '_>) -> bool {
        self.has_connections() && Self::is_true(scope, "resumeConnections")
    }

    /// Ends the turns in which drivers react to lost connections.
    pub fn end_loss_reports(scope: &mut v8::PinScope<'_, '_>) {
        Self::is_true(scope, "endLossReports");
    }

    /// Hands the open connections to the node, at the end of a run or at a pause.
    pub fn leave_connections(&self, scope: &mut v8::PinScope<'_, '_>, is_end: bool) {
        if self.has_connections() {
            Self::is_true(
                scope,
                if is_end {
                    "leaveConnections"
                } else {
                    "pauseConnections"
                },
            );
        }
    }

    /// Whether a run that has nothing else to do waits for a server. If so, a timer has been set.
    pub fn awaits_server(
        &self,
        scope: &mut v8::PinScope<'_, '_>,
        is_top_level_async: bool,
    ) -> bool {
        self.has_connections()
            && Self::is_true(
                scope,
                if is_top_level_async {
                    "awaitsAnswers"
                } else {
                    "awaitsSilence"
                },
            )
    }

    /// Like `next_ms`, which is the time until the next timer, but without the timers of database drivers.
    pub fn next_wake_ms(
        &self,
        scope: &mut v8::PinScope<'_, '_>,
        next_ms: f64,
        has_other_wait: bool,
    ) -> f64 {
        if next_ms <= 0.0 || !has_other_wait || !self.has_connections() {
            return next_ms;
        }
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let time = host::call_internal(scope, "nextUnkeptTimerMs", &[]);
        time.and_then(|time| time.number_value(scope))
            .unwrap_or(next_ms)
    }

    /// Runs the queued tasks and immediates, but no timer.
    pub fn run_tasks(scope: &mut v8::PinScope<'_, '_>) {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let late_ms = v8::Number::new(scope, f64::INFINITY).into();
        host::call_internal(scope, "runTimers", &[late_ms]);
    }
}
