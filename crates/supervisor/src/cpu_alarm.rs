//! Wakes a task when a sleeping process runs again, through a timer on the process's CPU clock. The timer costs nothing
//! until then.
//!
//! The kernel checks such timers at scheduler ticks, so a process that runs only between two ticks goes unnoticed.
//! Callers must also poll, but can do so rarely.

use std::collections::BTreeMap;
use std::mem::zeroed;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;

use libc::c_int;
use rustix::process::Pid;
use tokio::sync::Notify;

use crate::process::cpu_clock_id;

/// The alarms that are set, by the key that their signals carry.
static ALARMS: Mutex<BTreeMap<usize, Arc<Notify>>> = Mutex::new(BTreeMap::new());
static NEXT_KEY: AtomicUsize = AtomicUsize::new(1);

/// The thread that receives the timers' signals. It lives as long as the node, and sleeps until a timer expires.
static RECEIVER: LazyLock<Option<Pid>> = LazyLock::new(|| {
    let (sender, started) = mpsc::channel();
    let thread = thread::Builder::new().name("cpu-alarm".to_owned());
    thread.spawn(move || receive_signals(&sender)).ok()?;
    started.recv().ok()
});

/// Timers for a set of processes. Dropping the alarm deletes them.
pub struct CpuAlarm {
    key: usize,
    timers: Vec<c_int>,
    expiry: Arc<Notify>,
}

impl CpuAlarm {
    /// Sets an alarm for the next CPU time that one of `processes` uses. Returns `None` if the kernel refuses a timer,
    /// as it does beyond `RLIMIT_SIGPENDING`.
    pub fn set(processes: impl IntoIterator<Item = Pid>) -> Option<Self> {
        let receiver = (*RECEIVER)?;
        let mut alarm = Self {
            key: NEXT_KEY.fetch_add(1, Ordering::Relaxed),
            timers: Vec::new(),
            expiry: Arc::default(),
        };
        alarms().insert(alarm.key, Arc::clone(&alarm.expiry));
        for process in processes {
            alarm.add_timer(process, receiver)?;
        }
        Some(alarm)
    }

    /// Resolves once a timer has expired.
    pub async fn expired(&self) {
        self.expiry.notified().await;
    }

    fn add_timer(&mut self, process: Pid, receiver: Pid) -> Option<()> {
        // SAFETY: all zeros is a valid value of this C structure.
        let mut event: libc::sigevent = unsafe { zeroed() };
        event.sigev_notify = libc::SIGEV_THREAD_ID;
        event.sigev_notify_thread_id = receiver.as_raw_pid();
        event.sigev_signo = libc::SIGRTMIN();
        event.sigev_value.sival_ptr = std::ptr::without_provenance_mut(self.key);
        let mut timer: c_int = 0;
        // SAFETY: the kernel reads one `sigevent` and writes one `int`.
        let created = unsafe {
            libc::syscall(
                libc::SYS_timer_create,
                cpu_clock_id(process),
                &raw const event,
                &raw mut timer,
            )
        };
        if created != 0 {
            return None;
        }
        self.timers.push(timer);
        // SAFETY: all zeros is a valid value of this C structure.
        let mut setting: libc::itimerspec = unsafe { zeroed() };
        setting.it_value.tv_nsec = 1;
        let no_previous = null_mut::<libc::itimerspec>();
        // SAFETY: the kernel reads one `itimerspec`.
        let armed = unsafe {
            libc::syscall(
                libc::SYS_timer_settime,
                timer,
                0,
                &raw const setting,
                no_previous,
            )
        };
        (armed == 0).then_some(())
    }
}

impl Drop for CpuAlarm {
    fn drop(&mut self) {
        for timer in &self.timers {
            // SAFETY: the call takes no pointers, and this alarm owns the timer.
            unsafe { libc::syscall(libc::SYS_timer_delete, *timer) };
        }
        alarms().remove(&self.key);
    }
}

fn alarms() -> MutexGuard<'static, BTreeMap<usize, Arc<Notify>>> {
    ALARMS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn receive_signals(started: &mpsc::Sender<Pid>) {
    crate::request_low_latency();
    // SAFETY: all zeros is the empty set.
    let mut signals: libc::sigset_t = unsafe { zeroed() };
    // SAFETY: the set is valid. Only this thread's mask changes, and the timers signal no other thread.
    unsafe {
        libc::sigaddset(&raw mut signals, libc::SIGRTMIN());
        libc::pthread_sigmask(libc::SIG_BLOCK, &raw const signals, null_mut());
    }
    let _ = started.send(rustix::thread::gettid());
    loop {
        // SAFETY: the kernel reads the set and writes one `siginfo_t`. An interrupted call leaves the key 0, which no
        // alarm has.
        let key = unsafe {
            let mut details: libc::siginfo_t = zeroed();
            libc::sigwaitinfo(&raw const signals, &raw mut details);
            details.si_value().sival_ptr.addr()
        };
        if let Some(expiry) = alarms().get(&key) {
            expiry.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::time::Duration;

    use rustix::process::{Signal, WaitOptions, kill_process, waitpid};
    use tokio::time::timeout;

    use super::*;
    use crate::process::proc_file;

    #[tokio::test]
    async fn expires_only_when_the_process_runs() {
        let script = "kill -STOP $$; while :; do :; done";
        let mut child = Command::new("sh").args(["-c", script]).spawn().unwrap();
        let pid = Pid::from_child(&child);
        waitpid(Some(pid), WaitOptions::UNTRACED).unwrap();
        // This read waits until the process has left its CPU.
        proc_file::read(&format!("/proc/{}/syscall", child.id())).unwrap();
        let alarm = CpuAlarm::set([pid]).expect("the kernel has CPU timers");
        let while_stopped = timeout(Duration::from_millis(50), alarm.expired()).await;
        kill_process(pid, Signal::CONT).unwrap();
        let while_running = timeout(Duration::from_secs(30), alarm.expired()).await;
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(while_stopped.is_err() && while_running.is_ok());

        let key = alarm.key;
        drop(alarm);
        assert!(!alarms().contains_key(&key));
        assert!(CpuAlarm::set([pid]).is_none(), "the process is gone");
    }
}
