//! Records what an agent has applied to its project.
//!
//! | command | state | effect |
//! |---|---|---|
//! | RecordApply | the number follows the agent's | replaces the agent's apply history |
//! | | otherwise | no change, because a node that recovers an apply may repeat the command |

use super::agent_rows::{self, require_agent};
use super::owners::{self, Charge};
use super::{Abort, Context, Outcome, Transaction, View, blobs, done, limits, require};
use crate::proto::{self, Reason};
use crate::state::table;

pub(super) fn record_apply<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::RecordApply,
) -> Result<Outcome, Abort> {
    require(limits::optional_blob_hash(&command.blob), Reason::Invalid)?;
    let mut agent = require_agent(rows, &command.id)?;
    if command.number != agent.applies.saturating_add(1) {
        return Ok(done());
    }
    let old_bytes = owners::blob_bytes(rows, &agent.apply_history_blob)?;
    let new_bytes = owners::blob_bytes(rows, &command.blob)?;
    blobs::add_reference(rows, &command.blob)?;
    blobs::remove_reference(rows, context, &agent.apply_history_blob)?;
    owners::refund(rows, &agent.owner, Charge::bytes(old_bytes))?;
    agent.stored_bytes = agent.stored_bytes.saturating_sub(old_bytes);
    // The project has already changed, so a full quota must not refuse the record.
    let unlimited = Context {
        quota: None,
        ..*context
    };
    agent_rows::charge(rows, &unlimited, &mut agent, new_bytes)?;
    agent.applies = command.number;
    agent.apply_history_blob = command.blob;
    rows.put(table::agent(&agent.id), &agent)?;
    Ok(done())
}
