//! What callers are told about lost connections and unanswered writes.

use std::time::Duration;

use egress::Failure;
use egress::policy::Destination;

/// The node does not have a connection that the heap has left open.
pub(crate) fn lost(name: &str, idle: Duration) -> String {
    format!(
        "the connection to {name} was lost, with any open transaction: it does not survive a fork, a reset, a killed \
         run, a restart of the node, a move to another, or {} s without a run (--tcp-idle-secs). A pool reconnects; create any other \
         client again",
        idle.as_secs()
    )
}

pub(crate) fn denied(to: &Destination, failure: &Failure) -> String {
    format!("the connection to {to} was closed, with any open transaction, because {failure}")
}

pub(crate) fn closed_by_server(to: &Destination) -> String {
    format!(
        "the connection to {to} was lost, with any open transaction: the server closed it. A pool reconnects; create \
         any other client again"
    )
}

pub(crate) fn broken_after_write(name: &str) -> String {
    format!(
        "the connection to {name} ended before its last write was answered, so that write may have taken effect, and \
         twice if the driver sent it again: check before you repeat it"
    )
}

pub(crate) fn broken_in_use(to: &Destination) -> String {
    format!(
        "the connection to {to} broke during the run, with any open transaction. A command that had no complete answer \
         may have taken effect, and twice if the driver sent it again: check before you repeat it"
    )
}

pub(crate) fn unanswered(to: &Destination) -> String {
    format!(
        "{to} had not answered the last write when the run ended, so that write may or may not take effect: await \
         each query, and check before you repeat it"
    )
}

pub(crate) fn not_undone(to: &Destination) -> String {
    format!(
        "before it was stopped, the run used {to}, where every committed write stays: check before you repeat the run"
    )
}

pub(crate) fn masked(to: &Destination) -> String {
    format!(
        "{to} sent the password of its login, which was replaced with asterisks; give the login a role that cannot \
         read it"
    )
}

pub(crate) fn other_servers(to: &Destination) -> String {
    format!(
        "the driver asked {to} for the servers of a Redis Cluster or Sentinel, but the node logs in only to the server \
         in the secret's URL. Use a plain client, with a login for each server or for a proxy in front of them"
    )
}
