//! The processes of one session. They are a process group: its first process leads it, its forks are
//! born into it, and the sandbox lets none leave it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::sync::OnceLock;
use std::time::Duration;

use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, getpgid, kill_process, kill_process_group, setpgid, waitid,
};

use crate::workers::proc_file;
use crate::workers::process::retain_unheld;

/// How often it is looked for them while a run goes on. Most runs are over before the first look.
const LOOK_PERIOD: Duration = Duration::from_millis(20);

/// Between two looks at processes that were killed.
const END_PERIOD: Duration = Duration::from_millis(1);

/// So many looks in a row may find new ones before it is clear that they make more than are killed.
const GROWTHS_MAX: u32 = 3;

/// So many looks at a family of which all were dead.
const LOOKS_MAX: u32 = 10;

/// What the kernel tells of this process's children.
static CHILDREN: OnceLock<File> = OnceLock::new();

/// Makes a process the first of a group of its own.
pub fn found(pid: Pid) -> io::Result<()> {
    Ok(setpgid(Some(pid), Some(pid))?)
}

/// Kills what is in the group of `member` and held by nobody; tells whether there was anything. While it
/// looks, no fork of the group may be on its way.
///
/// A session's process must be able to fork, so one that was taken over could fork for itself. What it
/// makes are children of this node, like all workers, and in its group.
pub fn kill_unheld(member: Pid) -> io::Result<bool> {
    let found = look(getpgid(Some(member))?)?;
    for child in &found.living {
        // It may end by itself meanwhile.
        let _ = kill_process(*child, Signal::KILL);
    }
    Ok(!found.is_empty())
}

/// Waits until there is a process in the group of `member` that nobody holds. No fork of the group may be
/// on its way meanwhile.
pub async fn grown(member: Pid) {
    loop {
        tokio::time::sleep(LOOK_PERIOD).await;
        let found = getpgid(Some(member))
            .map_err(io::Error::from)
            .and_then(look);
        if found.is_ok_and(|found| !found.is_empty()) {
            return;
        }
    }
}

/// Kills what is in the group of `member` and held by nobody, and waits for its end. Processes that make
/// others more quickly than these can be killed one by one are killed with their whole group, the session's
/// own process among it: the kernel does that at one instant, and no fork gets past it.
pub async fn end_unheld(member: Pid) -> io::Result<()> {
    let group = getpgid(Some(member))?;
    let (mut killed, mut growths) = (BTreeSet::new(), 0);
    loop {
        let found = unheld(group)?;
        if found.is_empty() {
            return Ok(());
        }
        let is_new = |child: &Pid| !killed.contains(&child.as_raw_nonzero());
        let mut grown = found.dead.iter().any(is_new);
        for child in found.living {
            grown |= killed.insert(child.as_raw_nonzero());
            let _ = kill_process(child, Signal::KILL);
        }
        growths += u32::from(grown);
        if growths > GROWTHS_MAX {
            kill_process_group(group, Signal::KILL)?;
        }
        tokio::time::sleep(END_PERIOD).await;
    }
}

/// What was in a group and held by nobody.
struct Unheld {
    living: Vec<Pid>,
    /// They are reaped: they were found before, or nobody will ever hold them.
    dead: Vec<Pid>,
}

impl Unheld {
    fn is_empty(&self) -> bool {
        self.living.is_empty() && self.dead.is_empty()
    }
}

fn unheld(group: Pid) -> io::Result<Unheld> {
    let mut found = children()?;
    retain_unheld(&mut found);
    found.retain(|child| getpgid(Some(*child)) == Ok(group));
    let (dead, living) = found.into_iter().partition(|child| {
        let look = WaitIdOptions::EXITED | WaitIdOptions::NOHANG;
        matches!(waitid(WaitId::Pid(*child), look), Ok(Some(_)))
    });
    Ok(Unheld { living, dead })
}

/// Looks until somebody lives or nobody was dead: who died while it was looked may have made another process, which
/// was not there yet when the kernel was asked. Where all are dead after so many looks, somebody makes them.
fn look(group: Pid) -> io::Result<Unheld> {
    let mut found = unheld(group)?;
    for _ in 1..LOOKS_MAX {
        if !found.living.is_empty() || found.dead.is_empty() {
            break;
        }
        found = unheld(group)?;
    }
    Ok(found)
}

/// The children of this process that are workers. The kernel keeps them by the thread that made the
/// first of them, and forks of a worker are children of the same thread.
fn children() -> io::Result<Vec<Pid>> {
    let Some(thread) = crate::workers::spawner::thread_id() else {
        return Ok(Vec::new());
    };
    let file = match CHILDREN.get() {
        Some(file) => file,
        None => {
            let file = File::open(format!("/proc/self/task/{thread}/children"))?;
            CHILDREN.get_or_init(|| file)
        }
    };
    let text = proc_file::read_again(file)?;
    let numbers = text
        .split_ascii_whitespace()
        .filter_map(|it| it.parse().ok());
    Ok(numbers.filter_map(Pid::from_raw).collect())
}
