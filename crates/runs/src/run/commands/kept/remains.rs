//! Commits the files that a sandbox's processes have left behind.
//!
//! The checkout outlives the processes until a run has committed it. That is the session's next run, or else one that
//! the node starts, which has no code. Files that the session cannot take are committed in a fork.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use base::erased::{boxed, spawn_blocking};
use base::names::Name;
use bytes::Bytes;
use commands::checkout::{Checkout, LiveCheckout, Remains, Tree};
use commands::{Exit, LimitExceeded};
use common::caller::{Caller, Identity, Owner};
use common::error_code::{CallerError as _, ErrorCode};
use common::util::backoff::Backoff;
use common::util::hex;
use sessions::{HeapId, Point, Scope, SessionId, Target};

use super::joining::Hold;
use super::lifetime::{CHECK_PERIOD, EndCause};
use super::{Kept, locked};
use crate::run::commands::live::LiveCommands;
use crate::run::commands::node::Commands;
use crate::run::commands::packs::with_packs;
use crate::run::commands::protocol::{CommandEnd, CommandFailure};
use crate::run::commands::warnings::ended_processes;
use crate::run::error::Error;
use crate::run::routing_state::RoutingState;
use crate::run::runs::Runs;
use crate::run::types::{ExecutionRequest, Language, LimitOverrides};
use crate::workspace::Workspace;

/// The code of a run that only commits the files of background processes. It describes that in the session's log.
pub const COMMIT_FILES_CODE: &str = r#""commit the files of background processes""#;
/// Maximum delay between two attempts, while a task waits in the session.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);
/// How long a node that must give up the files tries to commit them in their session.
const LEAVING_MAX: Duration = Duration::from_secs(10);
/// Maximum time that a shutdown, or another node's claim, waits for such commits.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// How long a run waits for a fork in order to name it. The fork may need that run's slot.
const FORK_WAIT_MAX: Duration = Duration::from_secs(5);
const WAIT_POLL_PERIOD: Duration = Duration::from_millis(10);

/// What has become of the files that processes wrote after the last run.
#[derive(Clone, Debug)]
pub(in crate::run::commands) enum Fate {
    /// They are committed, or there were none.
    Committed,
    /// They are in a new session of this name.
    Forked(String),
    /// They are in a new session, with the changes of a killed command. Its name is unknown until it exists.
    Mixed(Option<String>),
    Lost,
}

/// The end of a sandbox, as a run learns of it.
#[derive(Clone, Debug)]
pub(in crate::run::commands) struct Ending {
    pub cause: EndCause,
    pub fate: Fate,
}

impl From<EndCause> for Ending {
    fn from(cause: EndCause) -> Self {
        let fate = Fate::Lost;
        Self { cause, fate }
    }
}

impl Ending {
    /// The cause and the place of the files, unless those are lost. The text follows "because".
    pub fn notice(&self) -> Option<String> {
        let cause = &self.cause;
        match &self.fate {
            Fate::Committed => Some(format!("{cause}. Their files were committed")),
            Fate::Forked(name) => Some(format!(
                "{cause}. This session could not take their latest files, so those are in the new session {name:?}"
            )),
            Fate::Mixed(name) => {
                let place = name.as_ref().map_or_else(
                    || {
                        "going to a new session, whose name is this one's with `-files-` and a hash"
                            .to_owned()
                    },
                    |name| format!("in the new session {name:?}"),
                );
                Some(format!(
                    "{cause}. This session has the files from before that command. What they wrote since then, along \
                     with that command's changes, is {place}"
                ))
            }
            Fate::Lost => None,
        }
    }
}

impl Kept {
    /// The first fate counts.
    pub(super) fn settle(&self, fate: Fate) {
        self.fate.get_or_init(|| fate);
    }

    /// Waits until all processes are dead. Files that are not committed yet count as lost.
    pub(super) async fn ending(&self) -> Ending {
        Ending {
            cause: self.ended().await,
            fate: self.fate.get().cloned().unwrap_or(Fate::Lost),
        }
    }

    pub(super) fn is_mixed(&self) -> bool {
        self.is_mixed.load(Ordering::SeqCst)
    }

    /// Returns once the files of the dead processes have a fate.
    #[boxed]
    pub(super) async fn commit_remains(self: Arc<Self>, node: Weak<Commands>) {
        let files = Arc::clone(&self.files).lock_owned().await;
        drop(Hold::new(Arc::clone(&self), files).with_remains().await);
        let mut backoff = Backoff::new(CHECK_PERIOD, RETRY_DELAY_MAX);
        let mut retry_at = Instant::now();
        let mut leaving_since = None;
        while self.fate.get().is_none() {
            let Some((node, runs)) = node.upgrade().and_then(|node| {
                let runs = node.runs()?;
                Some((node, runs))
            }) else {
                return self.settle(Fate::Lost);
            };
            let tenure_cause = self.check_tenure().await;
            let is_displaced = matches!(tenure_cause, Some(EndCause::Displaced));
            if tenure_cause.is_some_and(|cause| !cause.keeps_files()) {
                return self.settle(Fate::Lost);
            }
            if runs.is_leaving() || node.has_surplus_remains() {
                leaving_since.get_or_insert_with(Instant::now);
            } else {
                leaving_since = None;
            }
            let mut must_fork = is_displaced || self.is_mixed();
            if !must_fork && (leaving_since.is_some() || Instant::now() >= retry_at) {
                let Err(error) = self.run_without_code(&node, &runs, None).await else {
                    // The run has settled it, unless the heap had forgotten the processes.
                    return self.settle(Fate::Lost);
                };
                tracing::debug!(session = %self.session, %error, "cannot commit background files yet");
                retry_at = Instant::now() + backoff.next_delay();
                must_fork = leaving_since.is_some_and(|since| {
                    error.code() == ErrorCode::SessionWaiting || since.elapsed() > LEAVING_MAX
                });
            }
            if must_fork {
                return self.settle(self.fork(&node, &runs).await);
            }
            drop((node, runs));
            tokio::time::sleep(CHECK_PERIOD).await;
        }
    }

    /// Commits the files in a fork of the state that the processes knew.
    async fn fork(&self, node: &Commands, runs: &Runs) -> Fate {
        let forked = async {
            let base = locked(&self.heap).ok_or(sessions::Error::Moved)?;
            let (caller, source, heap) = self.run_without_code(node, runs, Some(base)).await?;
            let Some((sessions, heap)) = node.sessions.as_ref().zip(heap) else {
                return Ok(None);
            };
            let name = format!("{source:.40}-files-{:.8}", heap.to_string());
            let from = Some((source.as_str(), Point::Heap(heap)));
            sessions.create(&caller, name.clone(), from, None).await?;
            Ok::<_, Error>(Some(name))
        };
        match forked.await {
            Ok(Some(name)) => {
                tracing::warn!(session = %self.session, fork = name, "committed the files of background processes in a fork");
                match self.is_mixed() {
                    true => Fate::Mixed(Some(name)),
                    false => Fate::Forked(name),
                }
            }
            Ok(None) => Fate::Lost,
            Err(error) => {
                tracing::error!(session = %self.session, %error, "cannot commit the files of background processes");
                Fate::Lost
            }
        }
    }

    /// Runs in the session, or on `base`. Returns the session's caller and name, and the new heap if files had changed.
    #[boxed]
    async fn run_without_code(
        &self,
        node: &Commands,
        runs: &Runs,
        base: Option<HeapId>,
    ) -> Result<(Caller, String, Option<HeapId>), Error> {
        let (cluster, sessions) =
            (node.cluster.as_ref().zip(node.sessions.as_ref())).ok_or(sessions::Error::Off)?;
        let record = cluster.state().session(&self.session.0).await;
        let record = record.map_err(sessions::Error::from)?;
        let record = record.ok_or(sessions::Error::Deleted)?;
        let name = Name::from_stored(&record.name);
        let plain_name = name.plain().to_owned();
        let identity = Identity {
            owner: Owner::of_record(name.owner()),
            ..self.starter.clone()
        };
        let caller = Caller::anonymous_admin().with_identity(identity);
        let target = base.map_or(Target::Session(name), Target::Heap);
        // While an agent works, its session accepts only keys that start with its id.
        let key = (record.locked && base.is_none())
            .then(|| format!("{}:files:{}", record.agent, node.checkouts.new_token()));
        let id = hex::encode(&record.id);
        let entered = sessions.enter(&target, Some(&id), key.as_deref().unwrap_or_default(), None);
        let lock = entered.await?;
        // The session's own runs may have needed them.
        let largest: LimitOverrides = runs.config().limits.map(|bound| Some(bound.max)).into();
        let request = ExecutionRequest {
            code: COMMIT_FILES_CODE.to_owned(),
            language: Language::JavaScript,
            target: Some(target),
            options: largest.into(),
            is_agent_call: key.is_some(),
            idempotency_key: key,
            ..ExecutionRequest::new(&caller)
        };
        let routing = RoutingState {
            commits_files_of: Some(self.session),
            ..RoutingState::default()
        };
        let execution = runs.run_from(None, request, routing, Some(lock), None, None);
        let execution = Box::pin(execution).await?;
        if let Some(error) = execution.reply.error {
            let reason = error.message.into();
            return Err(Error::Unavailable { reason });
        }
        let heap = execution.position.and_then(|position| position.heap);
        Ok((caller, plain_name, heap))
    }
}

impl Hold {
    /// Waits until the processes are dead. Fails unless they have left something to commit.
    pub(super) async fn with_remains(mut self) -> Result<Self, Ending> {
        let kept = Arc::clone(&self.kept);
        let exit = kept.sandbox.wait().await.exit;
        // Every later command would exceed the limit too.
        if let Exit::Limit(LimitExceeded::Disk { .. } | LimitExceeded::NodeDisk) = exit {
            kept.settle(Fate::Lost);
        }
        if kept.fate.get().is_none() {
            if kept.is_mixed() {
                return Ok(self);
            }
            let examined = spawn_blocking(move || {
                let remains = self.files.as_mut().map(LiveCheckout::examine_remains);
                (self, remains)
            });
            match examined.await {
                Ok((hold, Some(Ok(Remains::Own)))) => return Ok(hold),
                Ok((_hold, Some(Ok(Remains::Nothing)))) => kept.settle(Fate::Committed),
                // The killed command had started the sandbox, so all changes are its own.
                Ok((_hold, Some(Ok(Remains::Mixed)))) if locked(&kept.processes).is_empty() => {
                    kept.settle(Fate::Lost);
                }
                Ok((hold, Some(Ok(Remains::Mixed)))) => {
                    kept.is_mixed.store(true, Ordering::SeqCst);
                    return Ok(hold);
                }
                Ok((_hold, Some(Err(error)))) => {
                    tracing::debug!(session = %kept.session, %error, "discarded the files of background processes");
                    kept.settle(Fate::Lost);
                }
                Ok((_, None)) | Err(_) => kept.settle(Fate::Lost),
            }
        }
        Err(kept.ending().await)
    }

    /// Gives up files that only a fork may get.
    pub(super) async fn unless_mixed(self) -> Result<Self, Ending> {
        if !self.kept.is_mixed() {
            return Ok(self);
        }
        let kept = Arc::clone(&self.kept);
        drop(self);
        let deadline = Instant::now() + FORK_WAIT_MAX;
        while kept.fate.get().is_none() && Instant::now() < deadline {
            tokio::time::sleep(WAIT_POLL_PERIOD).await;
        }
        Err(Ending {
            cause: kept.ended().await,
            fate: kept.fate.get().cloned().unwrap_or(Fate::Mixed(None)),
        })
    }
}

impl LiveCommands {
    /// Completes the end of a script that was killed with its sandbox, although its run continues.
    pub(super) async fn salvage(
        &self,
        hold: Hold,
        end: CommandEnd,
        workspace: &Arc<Workspace>,
    ) -> Result<CommandEnd, CommandFailure> {
        let own = async { hold.interrupt().with_remains().await?.unless_mixed().await };
        let remains = match own.await {
            Ok(hold) => self.collect_remains(hold, workspace).await?,
            Err(ending) => CommandEnd {
                lost: Some(ending.notice().unwrap_or_else(|| ending.cause.to_string())),
                notice: ending.notice(),
                ..CommandEnd::default()
            },
        };
        Ok(CommandEnd {
            signal: end.signal,
            failure: end.failure,
            ..remains
        })
    }

    /// Returns what dead processes have changed. If the run is not committed, the next one reads it again.
    pub(super) async fn collect_remains(
        &self,
        hold: Hold,
        workspace: &Arc<Workspace>,
    ) -> Result<CommandEnd, CommandFailure> {
        let kept = Arc::clone(&hold.kept);
        let cause = kept.ended().await;
        let read = with_packs(workspace, true, move |packs, cancelled| {
            let files = hold.files.as_ref();
            let changes = files.map(|files| files.read_remains(packs, cancelled));
            drop(hold);
            changes.transpose()
        });
        let changes = read.await?.ok_or_else(CommandFailure::lost)?;
        let mut state = self.state();
        let is_unreported = state.commits_files_of.is_some();
        if is_unreported && changes.tree.entries.is_empty() {
            kept.settle(Fate::Committed);
        } else {
            state.collected = Some(kept);
        }
        let fate = Fate::Committed;
        let notice = Ending { cause, fate }.notice();
        Ok(CommandEnd {
            lost: notice.clone(),
            notice,
            is_unreported,
            ..CommandEnd::with_files(changes.tree, None, None)
        })
    }

    /// Takes the checkout of dead processes for a script, whose commit then has their files too. `changes` is returned
    /// if the run holds no such checkout.
    pub(in crate::run::commands) async fn reopen_remains(
        &self,
        changes: (Tree, Bytes),
        workspace: &Arc<Workspace>,
    ) -> Result<Result<Checkout, (Tree, Bytes)>, CommandFailure> {
        let hold = (self.state().hold).take_if(|hold| hold.kept.sandbox.is_ending());
        let Some(hold) = hold else {
            return Ok(Err(changes));
        };
        let kept = Arc::clone(&hold.kept);
        let mut hold = self.catch_up(hold, changes, workspace).await?;
        let files = hold.take_files()?;
        let reopened = with_packs(workspace, false, move |packs, cancelled| {
            files.reopen(packs, cancelled)
        });
        let checkout = reopened.await?;
        let cause = kept.ended().await;
        let processes = locked(&kept.processes).clone();
        if !processes.is_empty() {
            let notice = format!("{cause}. This command continues with their files");
            self.warnings.add(ended_processes(&processes, &notice));
        }
        Ok(Ok(checkout))
    }
}

impl Commands {
    pub(super) fn runs(&self) -> Option<Runs> {
        self.runs.upgrade().map(|inner| Runs { inner })
    }

    /// Bounds the checkouts that wait for their sessions.
    fn has_surplus_remains(&self) -> bool {
        let all = self.kept.all();
        let waiting = all.iter().filter(|kept| kept.sandbox.is_ending());
        waiting.count() > self.config().background_sessions
    }
}

impl Runs {
    /// Whether the node is stopping or has been drained.
    pub(super) fn is_leaving(&self) -> bool {
        let is_drained = self.inner.cluster.as_ref().and_then(|cluster| {
            let record = cluster.state().known_node(cluster.node()?)?;
            Some(record.draining)
        });
        self.is_stopping() || is_drained == Some(true)
    }

    pub(super) fn has_run_in(&self, session: SessionId) -> bool {
        let unfinished = self.inner.registry.unfinished();
        unfinished.iter().any(
            |record| matches!(record.context.origin, Some(Scope::Session(id)) if id == session),
        )
    }

    /// The number of sessions whose background processes a drain or a shutdown must still end and commit.
    pub fn leaving_sandboxes(&self) -> usize {
        let commands = self.commands().filter(|_| self.is_leaving());
        commands.map_or(0, |commands| commands.kept.all().len())
    }

    /// On a node that is drained or stopping, waits until the files of background processes are committed. Processes
    /// that an unfinished run may still use are not waited for.
    #[boxed]
    pub async fn await_background_files(&self) {
        let deadline = Instant::now() + WAIT_MAX;
        let is_due = |kept: &Arc<Kept>| kept.sandbox.is_ending() || !self.has_run_in(kept.session);
        while let Some(commands) = self.commands()
            && self.is_leaving()
            && commands.kept.all().iter().any(is_due)
            && Instant::now() < deadline
        {
            tokio::time::sleep(WAIT_POLL_PERIOD).await;
        }
    }
}
