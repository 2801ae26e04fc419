//! Tracks unhandled promise rejections.

use super::run::Evaluator;
use crate::run_state::{Rejection, State};

/// Maintains the list of unhandled rejections. A promise is removed if a handler is attached later.
pub unsafe extern "C" fn on_promise_reject(message: v8::PromiseRejectMessage) {
    v8::callback_scope!(unsafe scope, &message);
    let state = State::current();
    let promise = message.get_promise();
    match message.get_event() {
        v8::PromiseRejectEvent::PromiseRejectWithNoHandler => {
            let reason = message
                .get_value()
                .unwrap_or_else(|| v8::undefined(scope).into());
            let context = scope.get_continuation_preserved_embedder_data();
            let entry = Rejection {
                promise: v8::Global::new(scope, promise),
                reason: v8::Global::new(scope, reason),
                context: v8::Global::new(scope, context),
            };
            state.rejections.borrow_mut().push(promise, entry);
        }
        v8::PromiseRejectEvent::PromiseHandlerAddedAfterReject => {
            let was_pending = state.rejections.borrow_mut().remove(promise);
            if !was_pending {
                let mut handled_late = state.handled_late.borrow_mut();
                handled_late.push_back(v8::Global::new(scope, promise));
            }
        }
        _ => {}
    }
}

impl<'s> Evaluator<'_, 's, '_> {
    /// Takes the error that ends the run: an uncaught exception, or a rejection that no global listener has handled.
    pub fn take_uncaught(&mut self) -> Option<v8::Local<'s, v8::Value>> {
        while !self.state.has_exited() {
            if let Some(thrown) = self.state.uncaught.take() {
                return Some(v8::Local::new(self.scope, thrown));
            }
            let oldest = self.state.rejections.borrow_mut().pop();
            if let Some(rejection) = oldest {
                let scope = &mut *self.scope;
                let promise = v8::Local::new(scope, rejection.promise);
                let reason = v8::Local::new(scope, rejection.reason);
                let context = v8::Local::new(scope, rejection.context);
                let outer = scope.get_continuation_preserved_embedder_data();
                scope.set_continuation_preserved_embedder_data(context);
                let is_handled = self
                    .prelude
                    .dispatch_unhandled_rejection(scope, promise, reason);
                scope.set_continuation_preserved_embedder_data(outer);
                if !is_handled {
                    return Some(reason);
                }
            } else {
                let promise = self.state.handled_late.borrow_mut().pop_front()?;
                let promise = v8::Local::new(self.scope, promise);
                self.prelude.dispatch_rejection_handled(self.scope, promise);
            }
            self.checkpoint();
        }
        None
    }
}
