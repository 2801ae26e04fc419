//! Counts a command's failed attempts to leave its network namespace.
//!
//! The kernel's counters work for every program, also for one whose output is discarded. The sandbox has no
//! `resolv.conf`, so a name lookup is a datagram to a closed port of the loopback interface.

use std::fs::File;
use std::os::unix::fs::FileExt as _;

use super::processes::ProcessTable;

/// The counters of the sandbox's network namespace, relative to its `/proc`.
const COUNTERS_PATH: &str = "1/net/snmp";
/// The file has about 1.5 KiB.
const COUNTERS_BYTES_MAX: usize = 8 << 10;

/// How often a command has failed to use the network without the proxy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NetworkFailures {
    /// Datagrams that no socket received, which are nearly always DNS queries.
    pub lookups: u64,
    /// Connections and datagrams to IPv4 addresses outside the sandbox.
    pub unroutable: u64,
}

/// The open file keeps the counters readable after the command's processes have exited.
pub(super) struct NetworkMeter {
    counters: Option<File>,
    at_start: NetworkFailures,
}

impl NetworkMeter {
    /// If the sandbox has already ended, the meter reports no failures.
    pub fn start(processes: &ProcessTable) -> Self {
        let counters = processes.open(COUNTERS_PATH).map(File::from);
        let at_start = counters.as_ref().and_then(read).unwrap_or_default();
        Self { counters, at_start }
    }

    /// The failures since the start.
    pub fn failures(&self) -> NetworkFailures {
        let now = self.counters.as_ref().and_then(read).unwrap_or_default();
        NetworkFailures {
            lookups: now.lookups.saturating_sub(self.at_start.lookups),
            unroutable: now.unroutable.saturating_sub(self.at_start.unroutable),
        }
    }
}

/// The kernel generates the file from memory, so this does not block.
fn read(counters: &File) -> Option<NetworkFailures> {
    let mut buffer = [0; COUNTERS_BYTES_MAX];
    let length = counters.read_at(&mut buffer, 0).ok()?;
    let text = str::from_utf8(&buffer[..length]).ok()?;
    Some(NetworkFailures {
        lookups: counter(text, "Udp:", "NoPorts")?,
        unroutable: counter(text, "Ip:", "OutNoRoutes")?,
    })
}

/// Each protocol has a line of names, followed by a line of values.
fn counter(text: &str, protocol: &str, name: &str) -> Option<u64> {
    let mut lines = text.lines().filter(|line| line.starts_with(protocol));
    let column = lines.next()?.split(' ').position(|word| word == name)?;
    lines.next()?.split(' ').nth(column)?.parse().ok()
}
