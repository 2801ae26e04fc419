//! A mutex and a condition variable that suspend a simulated thread instead of blocking the host's.

use std::ops::{Deref, DerefMut};
use std::sync::{LockResult, TryLockError};
use std::time::Duration;

use tokio::sync::Notify;

use crate::threads::{self, LOCKS_HELD};

/// How often a thread retries a mutex whose holder is suspended.
const RETRY_PERIOD: Duration = Duration::from_millis(1);

/// Replaces [`std::sync::Mutex`]. It is never poisoned, because any panic fails the simulation.
#[derive(Debug, Default)]
pub struct Mutex<T: ?Sized>(std::sync::Mutex<T>);

impl<T> Mutex<T> {
    /// Creates an unlocked mutex.
    pub const fn new(value: T) -> Self {
        Self(std::sync::Mutex::new(value))
    }

    /// Returns the protected value.
    pub fn into_inner(self) -> LockResult<T> {
        self.0.into_inner()
    }
}

impl<T: ?Sized> Mutex<T> {
    /// Waits for the lock.
    pub fn lock(&self) -> LockResult<MutexGuard<'_, T>> {
        Ok(self.acquire())
    }

    fn acquire(&self) -> MutexGuard<'_, T> {
        let guard = loop {
            match self.0.try_lock() {
                Ok(guard) => break guard,
                Err(TryLockError::Poisoned(error)) => break error.into_inner(),
                Err(TryLockError::WouldBlock) => threads::sleep(RETRY_PERIOD),
            }
        };
        LOCKS_HELD.set(LOCKS_HELD.get() + 1);
        MutexGuard { mutex: self, guard }
    }
}

/// Replaces [`std::sync::MutexGuard`].
pub struct MutexGuard<'a, T: ?Sized> {
    mutex: &'a Mutex<T>,
    guard: std::sync::MutexGuard<'a, T>,
}

impl<T: ?Sized> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.guard
    }
}

impl<T: ?Sized> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.guard
    }
}

impl<T: ?Sized> Drop for MutexGuard<'_, T> {
    fn drop(&mut self) {
        LOCKS_HELD.set(LOCKS_HELD.get() - 1);
    }
}

/// Replaces [`std::sync::Condvar`].
#[derive(Debug, Default)]
pub struct Condvar(Notify);

/// Replaces [`std::sync::WaitTimeoutResult`].
pub struct WaitTimeoutResult(bool);

impl WaitTimeoutResult {
    /// Whether the wait ended without a notification.
    pub fn timed_out(&self) -> bool {
        self.0
    }
}

impl Condvar {
    /// Creates a condition variable.
    pub fn new() -> Self {
        Self::default()
    }

    /// Wakes all waiters, which is allowed because a wait can always end spuriously.
    pub fn notify_one(&self) {
        self.notify_all();
    }

    /// Wakes all waiters.
    pub fn notify_all(&self) {
        self.0.notify_waiters();
    }

    /// Releases the mutex until a notification arrives.
    pub fn wait<'a, T>(&self, guard: MutexGuard<'a, T>) -> LockResult<MutexGuard<'a, T>> {
        let mutex = guard.mutex;
        drop(guard);
        threads::block_on(self.0.notified());
        mutex.lock()
    }

    /// Releases the mutex until a notification arrives or the time has passed.
    pub fn wait_timeout<'a, T>(
        &self,
        guard: MutexGuard<'a, T>,
        duration: Duration,
    ) -> LockResult<(MutexGuard<'a, T>, WaitTimeoutResult)> {
        let mutex = guard.mutex;
        drop(guard);
        let notified = threads::block_on(tokio::time::timeout(duration, self.0.notified()));
        Ok((mutex.acquire(), WaitTimeoutResult(notified.is_err())))
    }
}
