use std::sync::Arc;

use bytes::Bytes;
use process_image::capture::CatchUp;
use process_image::{Delta, StateId};

use super::{Living, Refused, Session};
use crate::workers::Ended;

/// A run that has ended and is neither kept nor given up yet. Dropping it gives it up.
pub struct Attempt<'a> {
    pub(super) session: &'a mut Session,
    pub(super) ended: Ended,
    pub(super) successor: Result<Successor, Refused>,
}

/// A run that can be kept, apart from its session.
pub struct Detached {
    ended: Ended,
    successor: Successor,
}

/// What the session becomes when a run is kept.
pub struct Successor {
    pub living: Arc<Living>,
    /// What makes the process before it the next run's, where that is to be.
    pub catch_up: Option<CatchUp>,
    /// With the whole memory compared.
    pub delta: Option<Delta>,
    pub encoded: Bytes,
    pub sha256: [u8; 32],
}

impl Attempt<'_> {
    /// How the run ended.
    pub fn ended(&self) -> &Ended {
        &self.ended
    }

    /// What it changed, when it can be kept and the whole memory is compared.
    pub fn delta(&self) -> Option<&Delta> {
        self.successor.as_ref().ok()?.delta.as_ref()
    }

    /// What it changed, as bytes with their SHA-256.
    ///
    /// # Errors
    /// Why it can't be kept.
    pub fn encoded(&self) -> Result<(&Bytes, [u8; 32]), &Refused> {
        self.successor.as_ref().map(|it| (&it.encoded, it.sha256))
    }

    /// Keeps the run: the fork is the session from here on, in the state `state`.
    ///
    /// # Errors
    /// When the run can't be kept. The session stands where it stood then.
    pub fn commit(self, state: StateId) -> Result<Ended, Refused> {
        let Attempt {
            session,
            ended,
            successor,
        } = self;
        let successor = successor?;
        let before = std::mem::replace(&mut session.living, successor.living);
        session.next = session.undecided.take();
        session.succeed(before, successor.catch_up);
        session.state = state;
        session.burden.ran(&session.living.backing);
        if session.living.backing.mapped.is_empty() {
            session.file = None;
        }
        if let (Some(shadow), Some(delta)) = (&mut session.shadow, &successor.delta) {
            Arc::make_mut(shadow).apply(delta);
        }
        Ok(ended)
    }

    /// The run apart from its session, for who carries both on together. One that can't be kept is given up.
    ///
    /// # Errors
    /// How the run ended, and why it can't be kept.
    pub fn detach(self) -> Result<Detached, Box<(Ended, Refused)>> {
        match self.successor {
            Ok(successor) => Ok(Detached {
                ended: self.ended,
                successor,
            }),
            Err(refused) => {
                self.session.prepare();
                Err(Box::new((self.ended, refused)))
            }
        }
    }

    /// Gives the run up: nothing has happened.
    pub fn abort(self) -> Ended {
        let Attempt {
            session,
            ended,
            successor,
        } = self;
        drop(successor);
        session.prepare();
        ended
    }
}

impl Detached {
    /// How the run ended.
    pub fn ended(&self) -> &Ended {
        &self.ended
    }

    /// With its session again, in which nothing else has run meanwhile.
    pub fn attach(self, session: &mut Session) -> Attempt<'_> {
        Attempt {
            session,
            ended: self.ended,
            successor: Ok(self.successor),
        }
    }
}
