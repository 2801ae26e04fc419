//! The policy by which sessions leave an engine, and what a move leaves in a session's record.
//!
//! | command | state | effect |
//! |---|---|---|
//! | SetMovePolicy | the engine is unknown / retired | NOT_FOUND / WRONG_STATE |
//! | | otherwise | replaces the policy, which ends all deferrals |
//! | DeferMove, ClearMoveNotice | the session has moved since `if_reset_ms` | CONFLICT |
//! | DeferMove | otherwise | stores the reason and the deferral |
//! | ClearMoveNotice | otherwise | removes the notice |

use super::{Abort, Context, Outcome, Transaction, View, done, engines, limits, refuse, require};
use crate::proto::{
    self, DeferralKind, EngineRecord, EngineState, MoveDeferral, MovePolicy, Reason, SessionRecord,
};
use crate::state::table;

/// Maximum size of the warning that a move leaves for the session's next run.
pub const MOVE_NOTICE_BYTES_MAX: usize = 16 << 10;

pub(super) fn set_policy<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::SetMovePolicy,
) -> Result<Outcome, Abort> {
    let fits = limits::id(&command.engine_id)
        && command
            .policy
            .is_none_or(|policy| policy.sweep_percent <= 100);
    require(fits, Reason::Invalid)?;
    let Some(mut engine) = engines::get(rows, &command.engine_id)? else {
        return refuse(Reason::NotFound);
    };
    require(engine.state() != EngineState::Retired, Reason::WrongState)?;
    engine.move_policy = command.policy.map(|policy| MovePolicy {
        index: context.index,
        ..policy
    });
    rows.put(table::engine(&engine.id), &engine)?;
    Ok(done())
}

/// The deferral of a session that a reset brings into `engine`. Without it, the next run would repeat the move.
pub(super) fn deferral_on_entry(engine: &EngineRecord) -> Option<MoveDeferral> {
    engine.move_policy.map(|policy| MoveDeferral {
        policy_index: policy.index,
        kind: DeferralKind::Undone.into(),
        retry_ms: 0,
    })
}

pub(super) fn defer<V: View>(
    rows: &mut Transaction<V>,
    command: proto::DeferMove,
) -> Result<Outcome, Abort> {
    require(limits::text(&command.reason), Reason::Invalid)?;
    update(rows, &command.session_id, command.if_reset_ms, |session| {
        session.migration_obstacle = command.reason;
        session.move_deferral = command.deferral;
    })
}

pub(super) fn clear_notice<V: View>(
    rows: &mut Transaction<V>,
    command: &proto::ClearMoveNotice,
) -> Result<Outcome, Abort> {
    update(rows, &command.session_id, command.if_reset_ms, |session| {
        session.move_notice.clear();
    })
}

fn update<V: View>(
    rows: &mut Transaction<V>,
    session_id: &[u8],
    if_reset_ms: u64,
    change: impl FnOnce(&mut SessionRecord),
) -> Result<Outcome, Abort> {
    require(limits::random_id(session_id), Reason::Invalid)?;
    let key = table::session(session_id);
    let Some(mut session) = rows.record::<SessionRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    require(session.reset_ms == if_reset_ms, Reason::Conflict)?;
    change(&mut session);
    rows.put(key, &session)?;
    Ok(done())
}
