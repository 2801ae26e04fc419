//! Checks that this node is connected, still a member, and running on current data.

mod bucket_access;
pub(super) mod clocks;
pub(super) mod connectivity;
pub(super) mod load;
pub(super) mod locator;
pub(super) mod membership_check;
pub(super) mod old_copy;
pub(super) mod overload;
pub(super) mod own_log;
mod packet_loss;
pub(super) mod probe;
mod round_trips;
mod verdicts;
