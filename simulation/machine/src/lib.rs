//! A simulated machine: its clocks, threads and disk.
//!
//! All machines run on one thread of the host, one at a time. The shims act on the *current* machine, which the
//! scheduler sets with [`Machine::enter`].

pub mod clock;
pub mod disk;
pub mod file;
pub mod locks;
pub mod threads;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use self::clock::Clock;
use self::disk::Disk;

thread_local! {
    static CURRENT: RefCell<Option<Rc<Machine>>> = const { RefCell::new(None) };
}

/// The state of a machine. It outlives the processes that run on the machine.
pub struct Machine {
    /// The host name.
    pub name: String,
    /// The machine's clocks.
    pub clock: Clock,
    /// The writes that a power loss can undo.
    pub disk: Disk,
    /// The values of the process's static variables, by address.
    pub statics: RefCell<BTreeMap<usize, i64>>,
    is_being_killed: Cell<bool>,
    rng: RefCell<fastrand::Rng>,
}

impl Machine {
    /// Creates a machine whose own random choices follow from `seed`.
    pub fn new(name: String, seed: u64) -> Rc<Self> {
        Rc::new(Self {
            name,
            clock: Clock::default(),
            disk: Disk::default(),
            statics: RefCell::default(),
            is_being_killed: Cell::new(false),
            rng: RefCell::new(fastrand::Rng::with_seed(seed)),
        })
    }

    /// Runs `work` with this machine as the current one.
    pub fn enter<T>(self: &Rc<Self>, work: impl FnOnce() -> T) -> T {
        let outer = CURRENT.replace(Some(Rc::clone(self)));
        let result = work();
        CURRENT.set(outer);
        result
    }

    /// Drops a process. Its destructors cannot change any file, because a killed process runs none.
    pub fn kill<Process>(self: &Rc<Self>, process: Process) {
        self.is_being_killed.set(true);
        self.enter(|| drop(process));
        self.is_being_killed.set(false);
        self.statics.borrow_mut().clear();
    }

    /// Undoes a random part of the unsynced writes, and returns the number of sectors that were lost.
    pub fn lose_power(&self) -> u64 {
        self.disk.lose_unsynced(&mut self.rng.borrow_mut())
    }

    fn random_delay(&self, ms_max: u64) -> Duration {
        Duration::from_millis(self.rng.borrow_mut().u64(..=ms_max))
    }
}

/// The current machine, or `None` while the scheduler itself runs.
pub fn try_current() -> Option<Rc<Machine>> {
    CURRENT.with_borrow(Clone::clone)
}

/// The current machine.
///
/// # Panics
/// If no machine is running.
pub fn current() -> Rc<Machine> {
    try_current().expect("simulated code runs on a machine")
}
