//! tokio-stream, for the channels of the simulated tokio. An item defined here hides the real one.

pub use tokio_stream::*;

/// Streams over channels.
pub mod wrappers {
    use simulated_tokio::sync::mpsc::Receiver;
    pub use tokio_stream::wrappers::*;

    /// Provides only the constructor.
    pub enum ReceiverStream {}

    impl ReceiverStream {
        /// Creates the real stream.
        #[expect(clippy::new_ret_no_self, reason = "the name is tokio-stream's")]
        pub fn new<T>(receiver: Receiver<T>) -> tokio_stream::wrappers::ReceiverStream<T> {
            tokio_stream::wrappers::ReceiverStream::new(receiver.0)
        }
    }
}
