//! Memory of the node in which states are put together. Restores wait for it, so that many large ones at once can't
//! take all that there is.

use tokio::sync::{Semaphore, SemaphorePermit};

use super::Error;

/// All of them together have this part of the memory.
const SHARE: u64 = 4;
/// The process needs as much as the node that puts it together, so a larger part than this does not fit.
const LARGEST_SHARE: u64 = 2;

/// What is left of it.
pub struct Room {
    free_mb: Semaphore,
    together_mb: u32,
    /// The largest state that this node can have.
    pub largest: Largest,
}

/// The most memory that one state may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Largest {
    mb: u64,
}

impl Largest {
    /// Refuses what is larger.
    ///
    /// # Errors
    /// It is.
    pub fn fits(self, bytes: u64) -> Result<(), Error> {
        let (mb, mb_max) = (bytes >> 20, self.mb);
        match mb > mb_max {
            true => Err(Error::TooLarge { mb, mb_max }),
            false => Ok(()),
        }
    }
}

impl Room {
    /// On a node that may use so much memory.
    pub fn new(memory_bytes: u64) -> Self {
        let memory_mb = memory_bytes >> 20;
        let together_mb = u32::try_from(memory_mb / SHARE).unwrap_or(u32::MAX).max(1);
        let permits = (together_mb as usize).min(Semaphore::MAX_PERMITS);
        Self {
            free_mb: Semaphore::new(permits),
            together_mb,
            largest: Largest {
                mb: memory_mb / LARGEST_SHARE,
            },
        }
    }

    /// So much memory, for what can do without: only if it is free, and no more than there is.
    pub fn spare(&self, bytes: u64) -> Option<SemaphorePermit<'_>> {
        let mb = u32::try_from((bytes >> 20) + 1).ok()?;
        self.free_mb.try_acquire_many(mb).ok()
    }

    /// Waits for so much memory. What needs more than all of it has it alone.
    pub async fn take(&self, bytes: u64) -> SemaphorePermit<'_> {
        let mb = u32::try_from((bytes >> 20) + 1).unwrap_or(u32::MAX);
        let permit = self.free_mb.acquire_many(mb.min(self.together_mb));
        permit.await.expect("it is never closed")
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn what_is_too_large_together_waits_and_what_is_too_large_alone_is_refused() {
        let room = Room::new(400 << 20);
        let take = |mb: u64| room.take(mb << 20);

        let both = (take(40).await, take(40).await);
        assert!(take(40).now_or_never().is_none());
        assert!(room.spare(40 << 20).is_none() && room.spare(1 << 20).is_some());
        drop(both);
        assert!(room.spare(1000 << 20).is_none());
        let alone = take(1000).now_or_never().expect("nobody else is there");
        assert!(take(0).now_or_never().is_none());
        drop(alone);
        assert!(take(0).now_or_never().is_some());

        assert_eq!(room.largest.fits(200 << 20), Ok(()));
        let too_large = Error::TooLarge {
            mb: 201,
            mb_max: 200,
        };
        assert_eq!(room.largest.fits(201 << 20), Err(too_large));
    }
}
