//! Size limits and timeouts of connections between nodes.

use std::time::Duration;

/// Maximum message size, in bytes. The `raft` module keeps append batches well below it.
pub const MESSAGE_BYTES_MAX: usize = 32 << 20;

/// Timeout for opening a connection. A node on the same network answers within milliseconds or not at all.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for a TLS handshake.
pub(super) const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Time in which a client must send its HTTP/2 settings, or its connection does not count as urgent.
pub(super) const SETTINGS_TIMEOUT: Duration = Duration::from_secs(5);

/// The HTTP/2 flow control window of one stream.
pub(super) const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// The flow control window of one connection. It sustains 10 Gbit/s at 3 ms, and bounds what a peer can make us buffer.
pub(super) const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
/// Maximum HTTP/2 frame size. A snapshot chunk takes 4 frames, instead of 64 with the default of 16 KiB.
pub(super) const FRAME_BYTES_MAX: u32 = 256 << 10;

/// Maximum number of open streams per connection, which many writers share.
pub(super) const STREAMS_MAX: u32 = 2048;
/// Maximum number of open connections per listener.
pub(super) const CONNECTIONS_MAX: usize = 1024;

/// Interval at which the server pings idle clients.
pub(super) const SERVER_PING_PERIOD: Duration = Duration::from_secs(10);
/// Timeout for the server's pings. On a slow link, the reply may be queued behind megabytes of a snapshot.
pub(super) const SERVER_PING_TIMEOUT: Duration = Duration::from_secs(30);

/// Delay after a failed accept. Without it, the loop would spin while the process is out of file descriptors.
pub(super) const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
