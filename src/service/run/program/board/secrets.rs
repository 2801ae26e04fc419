//! A call with a secret that this node lacks takes its program to a node that has it.

use super::super::step::Stage;
use super::Table;
use crate::outside::Dialer;

/// So many names of secrets stand in a task's record.
pub(super) const SECRETS_MAX: usize = 64;

/// Whether a program leaves its node for that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Move {
    No,
    /// When the calls that were sent have their replies.
    Wanted,
    /// It was told to take a step.
    Pausing,
}

impl Table {
    /// Takes note of the secrets of a call, and tells whether that is left to another node. The leader has chosen this one
    /// for those that it knew of: where no node has one, its placeholder goes as it is.
    pub(super) fn holds_back(&mut self, id: u32) -> bool {
        let call = &self.open[&id].call;
        // A body that is still gathered is looked at when it is whole.
        if matches!(call.stage, Stage::Signal | Stage::Live { .. }) {
            return false;
        }
        let body = call.body.as_ref().map_or(&[][..], |it| &it.0);
        let mut lacks = false;
        for name in Dialer::secrets_of(&call.request, body) {
            let is_here = self.dialer.secrets.contains(&name);
            lacks |= self.secrets.len() < SECRETS_MAX && self.secrets.insert(name) && !is_here;
        }
        // What is under way in pieces can't be taken along, and may never end.
        let is_bound = self
            .calls()
            .any(|it| matches!(it.stage, Stage::Live { .. }));
        if lacks && !is_bound {
            self.moves = Move::Wanted;
        }
        // Those that follow may have the same secret.
        let is_held = self.moves != Move::No;
        self.open.entry(id).and_modify(|it| it.is_held = is_held);
        self.tell_what_is_due();
        is_held
    }

    /// Whether the program leaves this node at the step that is about to be, as it does when the node ends.
    pub fn leaves(&mut self, is_node_ending: bool) -> bool {
        let is_wanted = self.moves != Move::No;
        if is_wanted {
            self.moves = Move::Wanted;
        }
        (is_wanted || is_node_ending) && self.may_move()
    }
}
