//! The lifecycle of a feature's state in one run. The rest of the module reaches a feature through these methods.

use std::any::Any;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use egress::CallContext;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use sessions::TaskFence;
use supervisor::{BlockingResult, CallHandler, WorkerSender};
use worker_protocol::{BlockingCall, Topic};

use crate::run::error::Error;
use crate::run::reply::StoredReply;
use crate::workspace::Workspace;

/// A feature's state in one execution. The methods are in the order of their calls, and do nothing by default.
///
/// A part outlives the slices of a durable program on one node. It is also retained with the finished execution, so
/// [`Self::end`] must free whatever is large.
pub trait RunPart: Any + Send + Sync {
    /// The blocking calls that the part answers. A run that has made one is never repeated.
    fn topic(&self) -> Option<Topic> {
        None
    }

    /// Answers a blocking call of that topic.
    fn answer<'a>(
        &'a self,
        _call: BlockingCall,
        _scope: CallScope<'a>,
    ) -> BoxFuture<'a, BlockingResult> {
        std::future::ready(BlockingResult::unavailable()).boxed()
    }

    /// Names the side effect that such a call would have, so that a cancelled task can refuse it.
    fn effect_of(&self, _call: &BlockingCall) -> Option<String> {
        None
    }

    /// Intercepts host calls that must bypass the call log, the limits and a durable program's steps.
    fn wrap_calls(
        &self,
        _to_code: &WorkerSender,
        calls: Box<dyn CallHandler>,
    ) -> Box<dyn CallHandler> {
        calls
    }

    /// Whether another process works for the run, which then retains its run slot while the code waits.
    fn is_working(&self) -> bool {
        false
    }

    /// The CPU time of such processes so far.
    fn cpu_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Reports that the run's task is cancelled. A blocking call that waits should return.
    fn interrupt(&self) {}

    /// Checks a run or a slice whose code has ended by itself.
    ///
    /// # Errors
    /// The run must not be committed.
    fn check(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Adds to the reply before it is stored. With `is_paused`, it is that of a step, and the code will continue.
    fn complete_reply(&self, _reply: &mut StoredReply, _is_paused: bool) {}

    /// False if the run was started only for this part, which has found nothing to commit.
    fn needs_commit(&self) -> bool {
        true
    }

    /// The work that must precede a commit, if there is any. The next execution can start as soon as the commit is done.
    fn prepare_commit<'a>(&'a self, _kind: CommitKind<'a>) -> Option<BoxFuture<'a, Confirmation>> {
        None
    }

    /// Ends the part, however the execution has ended. What it adds to `reply` is not stored. It may be called again.
    fn end(&self, _reply: &mut StoredReply) {}
}

/// Where a blocking call is made: in a run, or in one slice of a durable program.
#[derive(Clone, Copy)]
pub struct CallScope<'a> {
    /// The files of the run or slice.
    pub workspace: &'a Arc<Workspace>,
    /// `None` in a replay.
    pub calls: Option<&'a CallContext>,
    /// Set once a part has answered.
    pub(in crate::run) has_used_part: &'a AtomicBool,
}

/// What a commit is for.
#[derive(Clone, Copy)]
pub enum CommitKind<'a> {
    /// A run in a session or heap.
    Run,
    /// A step after which the program continues in this execution.
    Step,
    /// A step with which the task's program leaves this node.
    Parking(&'a TaskFence),
    /// The end of the task's program, whose session may have moved on without it.
    ProgramEnd(&'a TaskFence),
}

/// The work that follows a successful commit. After any other outcome it is dropped, with the guards that it holds.
pub struct Confirmation(pub BoxFuture<'static, ()>);

/// The parts of one execution, in the order of their providers.
#[derive(Default)]
pub(in crate::run) struct Parts(Vec<Arc<dyn RunPart>>);

impl From<Vec<Arc<dyn RunPart>>> for Parts {
    fn from(parts: Vec<Arc<dyn RunPart>>) -> Self {
        Self(parts)
    }
}

impl Deref for Parts {
    type Target = [Arc<dyn RunPart>];

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl Parts {
    /// The part that answers blocking calls of `topic`.
    pub fn of_topic(&self, topic: Topic) -> Option<&dyn RunPart> {
        let part = self.iter().find(|part| part.topic() == Some(topic))?;
        Some(&**part)
    }

    /// The part of this type, for code that builds on that one feature.
    pub fn find<Part: RunPart>(&self) -> Option<&Part> {
        self.iter().find_map(|part| {
            let part: &dyn Any = &**part;
            part.downcast_ref()
        })
    }

    pub fn is_working(&self) -> bool {
        self.iter().any(|part| part.is_working())
    }

    /// Lets each part intercept the host calls of a run or slice.
    pub fn wrap_calls(
        &self,
        to_code: &WorkerSender,
        calls: Box<dyn CallHandler>,
    ) -> Box<dyn CallHandler> {
        self.iter()
            .fold(calls, |calls, part| part.wrap_calls(to_code, calls))
    }
}
