//! Moves a program to another node when one of its calls needs a secret that this node lacks.

use egress::CallFactory;

use super::PendingCallTable;
use crate::run::program::step::Stage;

/// Maximum number of secret names stored in a task's record.
pub(super) const SECRETS_MAX: usize = 64;

/// The progress of moving a program to a node that has a missing secret, or into recovery for an expired claim
/// or a repeated request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relocation {
    No,
    /// The program will move once its sent calls have their responses.
    Wanted,
    /// The worker has been asked to pause for a step.
    Pausing,
}

impl PendingCallTable {
    /// Records the secrets that a call uses, and returns whether the call is held back for another node. Only a newly
    /// seen secret causes a move, because the leader chose this node based on the known ones. If no node has a
    /// secret, its placeholder is sent unchanged.
    pub(super) fn hold_for_secret(&mut self, id: u32) -> bool {
        let call = &self.open[&id].call;
        // A streamed body is checked once it is complete. Clients never receive secrets.
        // A TCP call must go on, because the program moves only once its connections have their answers.
        if call.client.is_some()
            || call.is_tcp()
            || matches!(call.stage, Stage::Signal | Stage::Live { .. })
        {
            return false;
        }
        let body = call.body.as_ref().map_or(&[][..], |body| &body.0);
        let mut lacks = false;
        for name in CallFactory::secrets_of(&call.request, body) {
            let is_here = self.call_factory.secrets.contains(&name);
            lacks |= self.secrets.len() < SECRETS_MAX && self.secrets.insert(name) && !is_here;
        }
        // A stream in progress cannot move to another node, and may never end.
        if lacks && !self.has_open_stream() {
            self.moves = Relocation::Wanted;
        }
        // Hold back later calls too, because they may use the same secret.
        let is_held = self.moves != Relocation::No;
        self.open
            .entry(id)
            .and_modify(|entry| entry.is_held = is_held);
        self.deliver_due_control();
        is_held
    }

    /// Whether the program leaves this node at the upcoming step, to reach a secret or because the node is stopping.
    pub fn should_leave_node(&mut self, is_node_ending: bool) -> bool {
        let is_wanted = self.moves != Relocation::No;
        if is_wanted {
            self.moves = Relocation::Wanted;
        }
        (is_wanted || is_node_ending) && self.may_move()
    }
}
