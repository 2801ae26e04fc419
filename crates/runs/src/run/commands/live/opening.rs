//! Reserves a command's run slot and checkout, before the worker sends its files.

use std::sync::Arc;

use super::{LiveCommands, Reserved};
use crate::run::admission::{Admitted, RunSlot};
use crate::run::commands::kept::{Ending, Hold};
use crate::run::commands::protocol::{CommandFailure, CommandLine, Opened, Purpose};
use crate::workspace::Workspace;

/// Maximum number of background commands that one run has at once. Each needs a checkout of its own.
const BACKGROUND_MAX: usize = 4;

impl LiveCommands {
    /// Reserves the files of the session's kept sandbox. Otherwise fails with why the processes that the worker knows
    /// have ended, if it knows any.
    pub(super) async fn open_kept(
        &self,
        id: u64,
        command: &CommandLine,
        purpose: Purpose,
        tokens: &[String],
        workspace: &Arc<Workspace>,
    ) -> Result<Opened, Option<Ending>> {
        {
            let mut state = self.state();
            // An honest worker asks once, before anything else runs. A second request would wait for the first.
            if purpose == Purpose::Program
                || state.has_opened_script
                || state.hold.is_some()
                || state.publication.is_some()
            {
                return Err(None);
            }
            state.has_opened_script = purpose == Purpose::Script;
        }
        let token = match purpose {
            Purpose::Refresh => self.prepare_refresh(tokens).await,
            _ => self.join(command, tokens, workspace).await,
        };
        let token = token.map_err(Some)?;
        let key = self.node.checkout_key(self.session).await;
        let mut state = self.state();
        let persist_tmp = state.hold.as_ref().is_some_and(Hold::persists_tmp);
        state.persist_tmp |= persist_tmp;
        state.reserved = Some(Reserved {
            id,
            command: command.clone(),
            is_sync: true,
            purpose,
            key,
            checkout: None,
            slot: None,
        });
        Ok(Opened {
            checkout: Some(token),
            is_kept: true,
            persist_tmp,
            ..Opened::default()
        })
    }

    pub(super) async fn open(
        &self,
        id: u64,
        command: CommandLine,
        is_sync: bool,
        purpose: Purpose,
        tokens: &[String],
    ) -> Result<Opened, CommandFailure> {
        self.require_options_support()
            .map_err(|error| CommandFailure::of(&error))?;
        let (count, is_own_slot_free, key) = {
            let state = self.state();
            if state.running.contains_key(&id) {
                return Err(CommandFailure::new(
                    "EINVAL",
                    "the command's id is already in use",
                ));
            }
            let is_own_slot_free = state.running.values().all(|command| command.slot.is_some());
            (state.running.len(), is_own_slot_free, state.key)
        };
        let has_capacity = count < BACKGROUND_MAX + usize::from(is_sync);
        let slot = match has_capacity && !is_own_slot_free {
            true => self.free_slot(),
            false => None,
        };
        // A synchronous command takes the place of the code, which stops until it ends. It must not wait for the other
        // commands, because they may be waiting for the code.
        if !(has_capacity && (is_own_slot_free || slot.is_some() || is_sync)) {
            let is_busy = true;
            return Ok(Opened {
                is_busy,
                ..Opened::default()
            });
        }
        let key = match key {
            Some(key) => key,
            None => {
                let option = self.persist_tmp().await?;
                self.state().persist_tmp = option != Some(false);
                self.node.checkout_key(self.session).await
            }
        };
        self.state().key = Some(key);
        let checkout = self.node.checkouts.acquire(key, tokens).await;
        let opened = Opened {
            persist_tmp: self.state().persist_tmp,
            checkout: checkout.token().map(str::to_owned),
            ..Opened::default()
        };
        self.state().reserved = Some(Reserved {
            id,
            command,
            is_sync,
            purpose,
            key,
            checkout: Some(checkout),
            slot,
        });
        Ok(opened)
    }

    pub(super) async fn persist_tmp(&self) -> Result<Option<bool>, CommandFailure> {
        let session = self.session.or(self.program_session);
        self.node.persist_tmp(session).await
    }

    fn free_slot(&self) -> Option<RunSlot> {
        match self.admission.admit(&self.owner, true) {
            Ok(Admitted::Now(mut slot)) => {
                slot.mark_long();
                Some(slot)
            }
            Ok(Admitted::Queued(_)) | Err(_) => None,
        }
    }
}
