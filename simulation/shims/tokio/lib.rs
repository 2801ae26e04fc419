//! tokio, with simulated sockets and blocking tasks. An item defined here hides the real one.

pub mod net;

pub use tokio::*;

/// Tasks.
pub mod task {
    pub use machine::threads::spawn_blocking;
    pub use tokio::task::*;
}

/// Timers.
pub mod time {
    pub use tokio::time::*;

    /// Sleeps for at least one tick, as a real timer does. Simulated time stands still while any task can run, so a loop
    /// that sleeps for no time would otherwise never end.
    pub fn sleep(duration: Duration) -> Sleep {
        tokio::time::sleep(duration.max(Duration::from_millis(1)))
    }
}

/// Files, without tokio's pool of real threads.
pub mod fs {
    use std::io::{self, Cursor};
    use std::path::Path;

    /// Provides only reading.
    pub enum File {}

    impl File {
        /// Reads the whole file at once.
        pub async fn open(path: impl AsRef<Path>) -> io::Result<Cursor<Vec<u8>>> {
            std::fs::read(path).map(Cursor::new)
        }
    }
}

/// Channels and locks.
pub mod sync {
    pub use tokio::sync::*;

    /// Channels from which a simulated thread can receive.
    pub mod mpsc {
        use std::ops::{Deref, DerefMut};

        pub use tokio::sync::mpsc::*;

        /// Creates a bounded channel.
        pub fn channel<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
            let (sender, receiver) = tokio::sync::mpsc::channel(capacity);
            (sender, Receiver(receiver))
        }

        /// Wraps the real receiver.
        #[derive(Debug)]
        pub struct Receiver<T>(pub tokio::sync::mpsc::Receiver<T>);

        impl<T> Receiver<T> {
            /// Suspends the calling thread until a message arrives.
            pub fn blocking_recv(&mut self) -> Option<T> {
                machine::threads::block_on(self.0.recv())
            }
        }

        impl<T> Deref for Receiver<T> {
            type Target = tokio::sync::mpsc::Receiver<T>;

            fn deref(&self) -> &Self::Target {
                &self.0
            }
        }

        impl<T> DerefMut for Receiver<T> {
            fn deref_mut(&mut self) -> &mut Self::Target {
                &mut self.0
            }
        }
    }
}
