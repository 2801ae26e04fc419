use std::cell::{Cell, RefCell};
use std::rc::Rc;

use super::console::ConsoleBuffer;
use super::program::PausedProgram;

/// What V8's callbacks and the run share. There is one isolate in a worker, on one thread.
#[derive(Default)]
pub struct State {
    /// Lines that are not sent yet.
    pub console: RefCell<ConsoleBuffer>,
    /// The first error that nobody caught: of a timer, a listener, a microtask.
    pub uncaught: RefCell<Option<v8::Global<v8::Value>>>,
    /// What code has thrown to end the run well, by `process.exit()`.
    pub exit: RefCell<Option<v8::Global<v8::Value>>>,
    /// Rejected promises without a handler, in the order of their rejection.
    pub rejections: RefCell<Vec<(v8::Global<v8::Promise>, v8::Global<v8::Value>)>>,
    /// Promises that got a handler when they were no longer among these.
    pub handled_late: RefCell<Vec<v8::Global<v8::Promise>>>,
    /// Prelude code runs that must not print.
    pub muted: Cell<bool>,
    /// When the first run of this world began, in nanoseconds of monotonic time.
    pub started_ns: Cell<i64>,
    /// The program that has paused in this world.
    pub program: RefCell<Option<Box<PausedProgram>>>,
    /// Keeps the platform alive, and lets its tasks be pumped.
    pub platform: RefCell<Option<v8::SharedRef<v8::Platform>>>,
}

thread_local! {
    static CURRENT: Rc<State> = Rc::default();
}

impl State {
    /// The state of this thread's isolate.
    pub fn current() -> Rc<State> {
        CURRENT.with(Rc::clone)
    }
}
