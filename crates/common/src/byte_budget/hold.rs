//! Bytes that have been taken from the budget.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use bytes::Bytes;

use super::debts::Debt;
use crate::fair_semaphore::FairPermit;

/// Bytes of a [`super::ByteBudget`], which return to it when the last clone is dropped. The default holds nothing.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Hold(Option<Arc<Mutex<Held>>>);

/// Refers to a [`Hold`] without keeping it, so a copy that outlives its request is harmless.
#[derive(Clone, Debug, Default)]
pub struct HoldRef(Weak<Mutex<Held>>);

#[derive(Debug, Default)]
struct Held {
    permit: Option<FairPermit>,
    debt: Option<Debt>,
}

struct HeldBytes {
    bytes: Bytes,
    _hold: Hold,
}

impl AsRef<[u8]> for HeldBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Hold {
    /// Holds nothing yet, but can be referred to, and [filled](Self::replace) later.
    pub fn pending() -> Self {
        Self::new(Held::default())
    }

    pub(super) fn of_permit(permit: FairPermit) -> Self {
        Self::new(Held {
            permit: Some(permit),
            debt: None,
        })
    }

    pub(super) fn of_debt(debt: Debt) -> Self {
        Self::new(Held {
            permit: None,
            debt: Some(debt),
        })
    }

    fn new(held: Held) -> Self {
        Self(Some(Arc::new(Mutex::new(held))))
    }

    /// The number of bytes that are counted.
    pub fn bytes(&self) -> usize {
        self.held().map_or(0, |held| {
            held.permit.as_ref().map_or(0, FairPermit::count)
                + held.debt.as_ref().map_or(0, Debt::bytes)
        })
    }

    /// Returns what exceeds `bytes`, once an estimate has turned out to be too high.
    pub fn shrink_to(&self, bytes: usize) {
        if let Some(mut held) = self.held()
            && let Some(permit) = &mut held.permit
        {
            permit.shrink_to(bytes);
        }
    }

    /// Returns this hold's bytes and takes over those of `other`, for all clones of a [pending](Self::pending) hold.
    pub fn replace(&self, other: &Self) {
        let taken = other.held().map(|mut held| std::mem::take(&mut *held));
        if let Some(mut held) = self.held() {
            *held = taken.unwrap_or_default();
        }
    }

    /// Keeps the hold for as long as any part of `bytes` exists.
    pub fn attach(self, bytes: Bytes) -> Bytes {
        match self.0 {
            Some(_) => Bytes::from_owner(HeldBytes { bytes, _hold: self }),
            None => bytes,
        }
    }

    /// A reference that does not keep the bytes.
    pub fn downgrade(&self) -> HoldRef {
        HoldRef(self.0.as_ref().map(Arc::downgrade).unwrap_or_default())
    }

    fn held(&self) -> Option<MutexGuard<'_, Held>> {
        let held = self.0.as_ref()?;
        Some(held.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl HoldRef {
    /// Shares the hold. The result holds nothing if the bytes have been returned.
    pub fn upgrade(&self) -> Hold {
        Hold(self.0.upgrade())
    }
}
