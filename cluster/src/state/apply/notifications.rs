//! The queue of the agents' webhook.
//!
//! | command | effect |
//! |---|---|
//! | AdvanceAgent with `notifies` | appends a copy of the agent; a full queue loses its oldest notification |
//! | AcknowledgeNotifications | deletes the notifications up to a number |

use super::{Abort, Outcome, StoreError, Transaction, View, done};
use crate::proto::{self, AgentNotification, AgentRecord};
use crate::state::table::{self, Table};

/// Maximum number of notifications that wait for delivery.
pub const NOTIFICATIONS_MAX: u64 = 10_000;
/// Maximum number of notifications that one command deletes.
const DELETED_MAX: usize = 256;

pub(super) fn append<V: View>(
    rows: &mut Transaction<V>,
    agent: &AgentRecord,
) -> Result<(), StoreError> {
    let counter = Table::Meta.key(&[b"last_notification"]);
    let number = rows.record::<u64>(&counter)?.unwrap_or(0).saturating_add(1);
    rows.put(counter, &number)?;
    if let Some(oldest) = number.checked_sub(NOTIFICATIONS_MAX) {
        rows.delete(&table::agent_notification(oldest))?;
    }
    let agent = Some(agent.clone());
    rows.put(
        table::agent_notification(number),
        &AgentNotification { number, agent },
    )
}

pub(super) fn acknowledge<V: View>(
    rows: &mut Transaction<V>,
    command: proto::AcknowledgeNotifications,
) -> Result<Outcome, Abort> {
    let from = table::agent_notification(0);
    let to = table::agent_notification(command.last.saturating_add(1));
    for key in rows.keys_before(&from, &to, DELETED_MAX)? {
        rows.delete(&key)?;
    }
    Ok(done())
}
