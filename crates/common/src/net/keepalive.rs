//! TCP keepalive for outgoing connections. Load balancers silently drop a flow after as little as four idle minutes.

use std::io;
use std::os::fd::AsFd;
use std::time::Duration;

use rustix::net::sockopt;
use serde::Deserialize;

/// The largest time that Linux accepts.
const SECS_MAX: u32 = 32767;
const PROBES_MAX: u32 = 127;
const USER_TIMEOUT_MS_MAX: u32 = i32::MAX.unsigned_abs();

/// When the kernel probes an idle connection, and when it gives up on the peer.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(default)]
pub struct Keepalive {
    /// Whether it does.
    pub is_on: bool,
    /// The silence before the first probe.
    pub idle_secs: u32,
    /// The time between unanswered probes.
    pub interval_secs: u32,
    /// The number of unanswered probes that ends the connection.
    pub probes: u32,
    /// How long sent data may remain unacknowledged before the connection ends. With 0, the kernel decides.
    pub user_timeout_ms: Option<u32>,
}

impl Default for Keepalive {
    fn default() -> Self {
        Self {
            is_on: true,
            idle_secs: 60,
            interval_secs: 10,
            probes: 6,
            user_timeout_ms: None,
        }
    }
}

impl Keepalive {
    /// Sets the options of a socket.
    ///
    /// # Errors
    /// It is not a TCP socket.
    pub fn apply(self, socket: &impl AsFd) -> io::Result<()> {
        let duration = |secs: u32| Duration::from_secs(secs.clamp(1, SECS_MAX).into());
        sockopt::set_tcp_keepidle(socket, duration(self.idle_secs))?;
        sockopt::set_tcp_keepintvl(socket, duration(self.interval_secs))?;
        sockopt::set_tcp_keepcnt(socket, self.probes.clamp(1, PROBES_MAX))?;
        if let Some(timeout_ms) = self.user_timeout_ms {
            sockopt::set_tcp_user_timeout(socket, timeout_ms.min(USER_TIMEOUT_MS_MAX))?;
        }
        Ok(sockopt::set_socket_keepalive(socket, self.is_on)?)
    }
}
