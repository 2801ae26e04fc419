//! A guard that kills and reaps a worker process on drop.

use std::io;
use std::sync::Arc;

use super::parked::{ParkableChild, ParkedProcess};
use super::{Exit, Process};
use crate::fork_pool::ForkPool;

/// A value that owns a worker process.
pub trait HasProcess {
    /// Borrows the process.
    fn process(&self) -> &Process;

    /// Returns the process and drops the rest.
    fn into_process(self) -> Process;
}

impl HasProcess for ParkedProcess {
    fn process(&self) -> &Process {
        self.process()
    }

    fn into_process(self) -> Process {
        self.into_process()
    }
}

impl HasProcess for ParkableChild {
    fn process(&self) -> &Process {
        self.child.process()
    }

    fn into_process(self) -> Process {
        self.child.into_process()
    }
}

/// Kills and reaps its process on drop.
pub struct Guard<T: HasProcess> {
    held: Option<T>,
    supply: Arc<ForkPool>,
}

impl<T: HasProcess> Guard<T> {
    /// Takes ownership of a process.
    pub fn new(held: T, supply: Arc<ForkPool>) -> Self {
        Self {
            held: Some(held),
            supply,
        }
    }

    /// Borrows the guarded value.
    pub fn get(&self) -> &T {
        self.held.as_ref().expect("taken only when the guard ends")
    }

    /// Mutably borrows the guarded value.
    pub fn get_mut(&mut self) -> &mut T {
        self.held.as_mut().expect("taken only when the guard ends")
    }

    /// The guarded process.
    pub fn process(&self) -> &Process {
        self.get().process()
    }

    /// Returns the guarded value. The caller must kill and reap its process.
    pub fn into_inner(mut self) -> T {
        self.held.take().expect("taken only when the guard ends")
    }

    /// Converts the guarded value into another type.
    pub fn try_map<U: HasProcess>(
        mut self,
        map: impl FnOnce(T) -> io::Result<U>,
    ) -> io::Result<Guard<U>> {
        let held = self.held.take().expect("taken only when the guard ends");
        Ok(Guard::new(map(held)?, self.supply.clone()))
    }

    /// Kills the process if it is still alive and returns its exit status. The guard must not be used afterwards.
    pub async fn end(&mut self) -> Exit {
        let held = self.held.take().expect("taken only when the guard ends");
        let process = held.into_process();
        process.kill();
        process.wait_for_exit().await
    }
}

impl<T: HasProcess> Drop for Guard<T> {
    fn drop(&mut self) {
        if let Some(held) = self.held.take() {
            self.supply.reap(held.into_process(), |_| {});
        }
    }
}
