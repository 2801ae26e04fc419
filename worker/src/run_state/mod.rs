//! Per-isolate state that V8's callbacks share with the run.

pub mod array_buffers;
mod cleanup;
mod console;
mod idle_time;
mod paused_program;
mod rejections;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use worker_protocol::{Fatal, FatalKind, from_worker};

pub use self::cleanup::{Cleanup, SavedOutcome};
use self::console::ConsoleBuffer;
use self::idle_time::IdleTime;
pub use self::paused_program::PausedProgram;
pub use self::rejections::{Rejection, Rejections};
use crate::channel;

/// How `process.exit()` has ended a run.
pub enum Exit {
    Success,
    /// The exit code was not 0, and the run fails with this error.
    Failure(v8::Global<v8::Value>),
}

/// The state shared between V8's callbacks and the run. A worker has one isolate on one thread.
#[derive(Default)]
pub struct State {
    /// Console lines that have not been sent yet.
    pub console: RefCell<ConsoleBuffer>,
    /// The warnings that the prelude has added to this run.
    pub warnings: RefCell<Vec<String>>,
    /// The first uncaught error from a timer, listener or microtask.
    pub uncaught: RefCell<Option<v8::Global<v8::Value>>>,
    /// Set from a call of `process.exit()` until the end of its run.
    pub exit: RefCell<Option<Exit>>,
    /// Rejected promises without a handler, in the order of their rejection.
    pub rejections: RefCell<Rejections>,
    /// Promises that received a handler after their rejection had been reported as unhandled.
    pub handled_late: RefCell<VecDeque<v8::Global<v8::Promise>>>,
    /// Suppresses console output during the warm-up.
    pub muted: Cell<bool>,
    /// Code in this heap has asked V8 to compile a WebAssembly module.
    pub has_compiled_wasm: Cell<bool>,
    /// The Python interpreter has been loaded into this heap.
    pub has_python: Cell<bool>,
    /// The revision that the interpreter's glue reports.
    pub python_glue_revision: Cell<u32>,
    /// The current run, or the program that it resumes, is written in Python.
    pub is_python_run: Cell<bool>,
    /// The most recent Python run builds a template, whose compiled code all forks inherit.
    pub is_template_setup: Cell<bool>,
    /// When the first run in this heap began, in nanoseconds of monotonic time.
    pub started_ns: Cell<i64>,
    /// The time between this heap's runs.
    pub idle_time: IdleTime,
    /// The durable program that is paused in this heap.
    pub program: RefCell<Option<Box<PausedProgram>>>,
    /// The context of user code, for callbacks to which V8 passes none.
    pub context: RefCell<Option<v8::Global<v8::Context>>>,
    /// Keeps the platform alive and allows its tasks to be pumped.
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

    /// Whether the run has called `process.exit()`, so that none of its code may run.
    pub fn has_exited(&self) -> bool {
        self.exit.borrow().is_some()
    }
}

/// Flushes the console, reports the fatal error and exits the process.
pub fn exit_fatally(kind: FatalKind, message: String) -> ! {
    // V8 can call this at any point, even while the console buffer is borrowed.
    if let Ok(mut console) = State::current().console.try_borrow_mut() {
        console.flush();
    }
    channel::send(from_worker::Frame::Fatal(Fatal {
        kind: kind as i32,
        message,
        timeout: None,
    }));
    channel::exit(2)
}
