//! Per-owner quotas that each node counts locally and shares with the other nodes.
//!
//! Sessions, tasks and stored bytes are counted exactly, in the cluster state. Runs, CPU time and calls are counted by
//! each node: its reports to the leader carry its own counts, and the replies carry the total of all other nodes. An
//! owner can therefore exceed a quota by at most what the nodes do between two reports.
//!
//! * `account`: one owner's usage; `hour`: a sliding one-hour counter; `budget`: the storage quota of new blobs.

mod account;
mod budget;
mod error;
pub mod holdings;
mod hour;
mod over_quota;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use cluster::proto::OwnerUse;
use common::caller::Owner;
use common::config::{OwnerQuota, QuotasConfig};
use rustix::time::{ClockId, clock_gettime};

use self::account::Account;
pub use self::budget::StorageBudget;
pub use self::error::{Quota, QuotaError};
use self::holdings::QuotaUse;
pub use self::over_quota::OverQuota;

/// Maximum number of owners tracked at once.
const OWNERS_MAX: usize = 4096;
/// When the table is full, this many owners with the lowest CPU usage are evicted.
const OWNERS_EVICTED: usize = OWNERS_MAX / 8;

/// Tracks the usage of all owners. Cheap to clone.
#[derive(Clone)]
pub struct Quotas {
    inner: Arc<Inner>,
}

struct Inner {
    config: QuotasConfig,
    began: Instant,
    /// Stored separately, so that a node without other owners needs no lookup.
    admin: Arc<Account>,
    others: Mutex<HashMap<Owner, Arc<Account>>>,
}

/// An owner's usage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Number of current runs.
    pub runs: u64,
    /// CPU time in the last hour.
    pub cpu: Duration,
    /// Number of external calls in the last hour.
    pub calls: u64,
}

/// Counts a run against its owner's quotas until it ends or is dropped.
pub struct MeteredRun {
    inner: Arc<Inner>,
    account: Arc<Account>,
    /// The run's CPU time, as last reported.
    cpu_us: AtomicU64,
    has_ended: AtomicBool,
}

impl Quotas {
    /// Creates a tracker with the configured quotas.
    pub fn new(config: QuotasConfig) -> Self {
        Self {
            inner: Arc::new(Inner {
                config,
                began: Instant::now(),
                admin: Arc::default(),
                others: Mutex::default(),
            }),
        }
    }

    /// Starts counting a run for this owner.
    ///
    /// # Errors
    /// The owner has reached its limit of concurrent runs, or has used up its hourly CPU time or calls.
    pub fn begin(&self, owner: &Owner) -> Result<MeteredRun, QuotaError> {
        self.begin_at(owner, self.inner.now())
    }

    fn begin_at(&self, owner: &Owner, now: Duration) -> Result<MeteredRun, QuotaError> {
        let account = self.inner.account(owner, now);
        account.begin(now)?;
        Ok(MeteredRun {
            inner: Arc::clone(&self.inner),
            account,
            cpu_us: AtomicU64::new(0),
            has_ended: AtomicBool::new(false),
        })
    }

    /// Starts charging the CPU time of a worker that does not count as a run, such as an inspection.
    pub fn meter(&self, owner: &Owner) -> MeteredRun {
        MeteredRun {
            inner: Arc::clone(&self.inner),
            account: self.inner.account(owner, self.inner.now()),
            cpu_us: AtomicU64::new(0),
            has_ended: AtomicBool::new(true),
        }
    }

    /// Runs blocking work outside any run, and charges the thread's CPU time to an owner.
    ///
    /// # Errors
    /// The owner has used up its hourly CPU time, so the work was not started.
    pub fn charge_thread<T>(
        &self,
        owner: &Owner,
        work: impl FnOnce() -> T,
    ) -> Result<T, QuotaError> {
        let thread_time =
            || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
        let account = self.inner.account(owner, self.inner.now());
        account.has_cpu(self.inner.now())?;
        let before = thread_time();
        let result = work();
        account.add_cpu(thread_time().saturating_sub(before).as_micros() as u64);
        Ok(result)
    }

    /// An owner's usage on all nodes.
    pub fn usage(&self, owner: &Owner) -> Usage {
        let (inner, owner) = (&self.inner, &owner.account());
        let known = match owner.is_admin() {
            true => Some(Arc::clone(&inner.admin)),
            false => inner.others().get(owner).cloned(),
        };
        known.map_or_else(Usage::default, |account| account.usage(inner.now()))
    }

    /// An owner's usage on all nodes, paired with each limit.
    pub fn uses(&self, owner: &Owner) -> Vec<QuotaUse> {
        let (usage, quota) = (self.usage(owner), self.of(owner));
        let of = |quota: Quota, used, max| QuotaUse {
            quota: quota.as_str(),
            used,
            max,
        };
        vec![
            of(Quota::Runs, usage.runs, quota.runs),
            of(Quota::CpuSecs, usage.cpu.as_secs(), quota.cpu_secs),
            of(Quota::Calls, usage.calls, quota.calls),
        ]
    }

    /// An owner's quotas.
    pub fn of(&self, owner: &Owner) -> OwnerQuota {
        self.inner.config.of(owner)
    }

    /// An owner's quotas on the cluster state, in the form that commands carry. `None` if all are unlimited.
    pub fn state_quota(&self, owner: &str) -> Option<cluster::proto::Quota> {
        let quota = self.of(&Owner::of_record(owner));
        let configured = cluster::proto::Quota {
            sessions: quota.sessions,
            tasks: quota.tasks,
            stored_bytes: quota.stored_mb.map(|mb| mb << 20),
        };
        (configured != cluster::proto::Quota::default()).then_some(configured)
    }

    /// How many tasks an owner may run at once: none while a quota would refuse its next run.
    pub fn task_slots_max(&self, owner: &str) -> usize {
        let owner = Owner::of_record(owner);
        let quota = self.of(&owner);
        let usage = self.usage(&owner);
        // A call quota of 0 forbids calls but still allows runs.
        let is_exhausted = quota.runs.is_some_and(|max| usage.runs >= max)
            || quota.cpu_secs.is_some_and(|max| usage.cpu.as_secs() >= max)
            || quota.calls.is_some_and(|max| max > 0 && usage.calls >= max);
        if is_exhausted {
            return 0;
        }
        quota.runs.map_or(usize::MAX, |max| max as usize)
    }

    /// Returns this node's usage for its report to the leader. Also evicts owners with no usage in the last hour.
    pub fn local_usage(&self) -> Vec<OwnerUse> {
        self.local_usage_at(self.inner.now())
    }

    fn local_usage_at(&self, now: Duration) -> Vec<OwnerUse> {
        let mut configured = Vec::new();
        let mut add = |owner: &str, here: Usage| {
            if here != Usage::default() {
                configured.push(OwnerUse {
                    owner: owner.to_owned(),
                    runs: here.runs,
                    cpu_us: u64::try_from(here.cpu.as_micros()).unwrap_or(u64::MAX),
                    calls: here.calls,
                });
            }
        };
        add("", self.inner.admin.local_usage(now));
        self.inner.others().retain(|owner, account| {
            add(owner.record(), account.local_usage(now));
            // Another reference means that the account is about to be used.
            account.usage(now) != Usage::default() || Arc::strong_count(account) > 1
        });
        configured
    }

    /// Records the total usage of all other nodes.
    pub fn merge_remote(&self, others: Vec<OwnerUse>) {
        self.merge_remote_at(others, self.inner.now());
    }

    fn merge_remote_at(&self, others: Vec<OwnerUse>, now: Duration) {
        let configured = others.into_iter().map(|configured| {
            let usage = Usage {
                runs: configured.runs,
                cpu: Duration::from_micros(configured.cpu_us),
                calls: configured.calls,
            };
            (Owner::of_record(&configured.owner), usage)
        });
        let configured: HashMap<Owner, Usage> = configured.collect();
        for (owner, usage) in &configured {
            self.inner.account(owner, now).set_remote_usage(*usage, now);
        }
        // An owner missing from the report has no usage on other nodes.
        let nothing = Usage::default();
        if !configured.contains_key(&Owner::default()) {
            self.inner.admin.set_remote_usage(nothing, now);
        }
        for (owner, account) in &*self.inner.others() {
            if !configured.contains_key(owner) {
                account.set_remote_usage(nothing, now);
            }
        }
    }
}

impl Inner {
    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn others(&self) -> MutexGuard<'_, HashMap<Owner, Arc<Account>>> {
        self.others.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn account(&self, owner: &Owner, now: Duration) -> Arc<Account> {
        let owner = &owner.account();
        if owner.is_admin() {
            return Arc::clone(&self.admin);
        }
        let mut others = self.others();
        if let Some(known) = others.get(owner) {
            return Arc::clone(known);
        }
        if others.len() >= OWNERS_MAX {
            let unused = others.iter().filter(|(_, it)| Arc::strong_count(it) == 1);
            let by_use = unused.map(|(owner, account)| (account.usage(now).cpu, owner.clone()));
            let mut by_use: Vec<(Duration, Owner)> = by_use.collect();
            by_use.sort_unstable();
            for (_, owner) in by_use.iter().take(OWNERS_EVICTED) {
                others.remove(owner);
            }
        }
        let account = Arc::new(Account::new(self.config.of(owner)));
        // If every tracked owner has a run and none could be evicted, this account covers only its own run.
        if others.len() < OWNERS_MAX {
            others.insert(owner.clone(), Arc::clone(&account));
        }
        account
    }
}

impl MeteredRun {
    /// Reports the run's total CPU time so far.
    pub fn report_cpu_time(&self, cpu: Duration) {
        let so_far = u64::try_from(cpu.as_micros()).unwrap_or(u64::MAX);
        let before = self.cpu_us.fetch_max(so_far, Ordering::Relaxed);
        self.account.add_cpu(so_far.saturating_sub(before));
    }

    /// Counts an external call.
    ///
    /// # Errors
    /// The owner has used up its call quota. The call must not be made.
    pub fn count_call(&self) -> Result<(), QuotaError> {
        self.account.call(self.inner.now())
    }

    /// Checks whether the run may continue. Call this periodically, or one long run could use unlimited CPU time.
    ///
    /// # Errors
    /// The owner has used up its CPU quota.
    pub fn check_cpu_quota(&self) -> Result<(), QuotaError> {
        self.account.has_cpu(self.inner.now())
    }

    /// Stops counting the run as active, even if this value is still referenced.
    pub fn end(&self) {
        if !self.has_ended.swap(true, Ordering::Relaxed) {
            self.account.end();
        }
    }
}

impl Drop for MeteredRun {
    fn drop(&mut self) {
        self.end();
    }
}
