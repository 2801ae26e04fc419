//! Lets a request handler add details to its audit entry.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use super::{Audit, Code, Target};

/// Details that a handler adds to its request's audit entry, which is written when the request ends.
#[derive(Clone)]
pub struct AuditNote {
    audit: Audit,
    noted: Arc<Mutex<(Target, Option<Code>)>>,
}

impl AuditNote {
    /// Creates an empty note for an entry in `audit`.
    pub fn new(audit: Audit) -> Self {
        Self {
            audit,
            noted: Arc::default(),
        }
    }

    /// Records the code that the request runs and the session or heap that it runs in.
    pub fn record_run(&self, code: &str, session: Option<&str>, heap: Option<&str>) {
        let target = Target {
            session: session.map(str::to_owned),
            heap: heap.map(str::to_owned),
            ..Target::default()
        };
        let noted = (target, self.audit.code(code));
        *self.noted.lock().unwrap_or_else(PoisonError::into_inner) = noted;
    }

    /// Records the decision that the request makes about an approval.
    pub fn record_decision(&self, approval: &str, approves: bool) {
        let (target, _) = &mut *self.noted.lock().unwrap_or_else(PoisonError::into_inner);
        target.approval = Some(approval.to_owned());
        target.decision = Some(if approves { "approve" } else { "deny" });
    }

    /// Takes the recorded target and code.
    pub fn take(self) -> (Target, Option<Code>) {
        std::mem::take(&mut *self.noted.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl fmt::Debug for AuditNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Note")
    }
}
