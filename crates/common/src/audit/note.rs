//! The audit entry of a request in progress, to which each layer adds the details that it knows.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::{Audit, AuditUnavailable, Entry, NameList, Outcome, Protocol, Target, audit_identity};
use crate::caller::{Caller, RequestId};

tokio::task_local! {
    static CURRENT: AuditNote;
}

/// Writes an entry when it is dropped, so that a request is recorded even if its future never completes.
pub struct PendingEntry {
    note: AuditNote,
    started: Instant,
    is_only_for_denial: bool,
}

/// A handle that adds details to a [`PendingEntry`].
#[derive(Clone)]
pub struct AuditNote {
    audit: Audit,
    request: Arc<RequestState>,
}

struct RequestState {
    entry: Mutex<Entry>,
    is_admitted: AtomicBool,
    /// Whether the log has refused the request. An agent's tool call may be admitted later.
    is_refused: AtomicBool,
}

impl Audit {
    /// Starts an entry. Its outcome is [`Outcome::ABANDONED`] until another is set.
    pub fn begin(&self, request_id: RequestId, protocol: Protocol, action: &str) -> PendingEntry {
        let entry = Entry {
            request_id,
            who: None,
            peer: None,
            forwarded_for: None,
            protocol,
            action: action.to_owned(),
            target: Target::default(),
            outcome: Outcome::ABANDONED,
            duration: Duration::ZERO,
            code: None,
        };
        PendingEntry {
            note: AuditNote {
                audit: self.clone(),
                request: Arc::new(RequestState {
                    entry: Mutex::new(entry),
                    is_admitted: AtomicBool::new(false),
                    is_refused: AtomicBool::new(false),
                }),
            },
            started: Instant::now(),
            is_only_for_denial: false,
        }
    }
}

impl PendingEntry {
    /// The handle for adding details.
    pub fn note(&self) -> &AuditNote {
        &self.note
    }

    /// Discards the entry unless the request is denied.
    pub fn only_for_denial(&mut self) {
        self.is_only_for_denial = true;
    }

    /// Runs `work` with this entry as the current one. Tasks that it spawns do not inherit the entry.
    pub fn scope<F: Future>(&self, work: F) -> tokio::task::futures::TaskLocalFuture<AuditNote, F> {
        CURRENT.scope(self.note.clone(), work)
    }

    /// Waits for room for the line of a request that never reached admission, such as a denied one.
    ///
    /// # Errors
    /// There is no room, so the request must be refused.
    pub async fn wait_for_room(&self) -> Result<(), AuditUnavailable> {
        let request = &self.note.request;
        if request.is_admitted.load(Ordering::Relaxed) || request.is_refused.load(Ordering::Relaxed)
        {
            return Ok(());
        }
        let waited = self.note.audit.wait_for_room().await;
        request.is_refused.store(waited.is_err(), Ordering::Relaxed);
        waited
    }

    /// Writes the entry with `outcome`, unless an inner layer has set one.
    pub fn finish(self, outcome: Outcome) {
        self.note.update(|entry| {
            if entry.outcome == Outcome::ABANDONED {
                entry.outcome = outcome;
            }
        });
    }
}

impl Drop for PendingEntry {
    fn drop(&mut self) {
        let mut entry = self.note.entry().clone();
        entry.duration = self.started.elapsed();
        let AuditNote { audit, request } = &self.note;
        if request.is_admitted.load(Ordering::Relaxed) {
            audit.record(entry);
        } else if request.is_refused.load(Ordering::Relaxed) {
            audit.count_missing();
        } else if !self.is_only_for_denial || matches!(entry.outcome, Outcome::Denied { .. }) {
            audit.record_unadmitted(entry);
        }
    }
}

impl AuditNote {
    /// Changes the entry of the request that this task is serving, if it has one.
    pub fn update_current(change: impl FnOnce(&mut Entry)) {
        if let Ok(note) = CURRENT.try_with(Self::clone) {
            note.update(change);
        }
    }

    /// Records the allowlists of the request that this task is serving.
    pub fn record_allowlists(net: Option<&[String]>, tools: Option<&[String]>) {
        Self::update_current(|entry| {
            entry.target.allow_net = net.map(NameList::new);
            entry.target.allow_tools = tools.map(NameList::new);
        });
    }

    /// Waits until the log has room for the request's line or, in strict mode, has a line on disk. Call this before the
    /// request has any effect.
    ///
    /// # Errors
    /// The line cannot be written, so the request must be refused.
    pub async fn admit(&self) -> Result<(), AuditUnavailable> {
        let admitted = if self.audit.is_strict {
            Box::pin(async {
                let entry = self.entry().clone();
                self.audit.record_start(entry).await
            })
            .await
        } else if self.audit.refuses_requests() {
            Err(AuditUnavailable)
        } else {
            self.audit.wait_for_room().await
        };
        let flag = match admitted {
            Ok(()) => &self.request.is_admitted,
            Err(AuditUnavailable) => &self.request.is_refused,
        };
        flag.store(true, Ordering::Relaxed);
        admitted
    }

    /// Changes the entry.
    pub fn update(&self, change: impl FnOnce(&mut Entry)) {
        change(&mut self.entry());
    }

    /// Records the authenticated caller and the owner whose resources it addresses.
    pub fn record_caller(&self, caller: &Caller) {
        let mut entry = self.entry();
        entry.who = Some(audit_identity(caller));
        entry.target.belongs_to = Some(caller.owner.clone());
    }

    /// Records the code that the request runs and the session or heap that it runs in.
    pub fn record_run(&self, code: &str, session: Option<&str>, heap: Option<&str>) {
        let mut entry = self.entry();
        entry.target.session = session.map(str::to_owned);
        entry.target.heap = heap.map(str::to_owned);
        entry.code = self.audit.code(code);
    }

    /// Records the decision that the request makes about an approval.
    pub fn record_decision(&self, approval: &str, approves: bool) {
        let mut entry = self.entry();
        entry.target.approval = Some(approval.to_owned());
        entry.target.decision = Some(if approves { "approve" } else { "deny" });
    }

    fn entry(&self) -> MutexGuard<'_, Entry> {
        self.request
            .entry
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for AuditNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Note")
    }
}
