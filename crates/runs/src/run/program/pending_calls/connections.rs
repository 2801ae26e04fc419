//! Records in the task that its program has written to a TCP connection since its last step.

use std::sync::{Mutex, Weak};

use cluster::proto::TaskProgram;
use cluster::state::{CONNECTIONS_CALL, Feature};
use egress::{Failure, FailureCode};
use worker_protocol::Pause;
use worker_protocol::to_worker::Frame;

use super::{PendingCallTable, PendingCalls};
use crate::run::program::inbox::TaskInbox;
use crate::run::program::step::Stage;

/// Completes when the task's record lists `connection`. Without that, a node that resumes the program from its last
/// step would not know that it may repeat a write.
pub(super) async fn before_write(
    table: Weak<Mutex<PendingCallTable>>,
    connection: String,
) -> Result<(), Failure> {
    let marking = table
        .upgrade()
        .map(|table| PendingCalls(table).table().begin_marking(&connection));
    match marking {
        Some(Marking::Done) => return Ok(()),
        Some(Marking::Due {
            inbox,
            planned_steps,
        }) => {
            inbox.mark_connection_written(connection.clone()).await.map_err(|error| {
                let message = format!("nothing was sent: the cluster could not record that the task writes to a connection ({error})");
                Failure::new(FailureCode::ClusterUnavailable, message)
            })?;
            if let Some(calls) = table.upgrade().map(PendingCalls) {
                let mut table = calls.table();
                // A step that was planned meanwhile replaces the list.
                if table.planned_steps == planned_steps {
                    table.connections_in_doubt.insert(connection);
                    return Ok(());
                }
            }
        }
        Some(Marking::AfterStep) | None => {}
    }
    // The worker leaves its connections at each pause, and sends the write again when it resumes.
    std::future::pending().await
}

enum Marking {
    Done,
    /// The record must be changed.
    Due {
        inbox: Box<TaskInbox>,
        planned_steps: u64,
    },
    AfterStep,
}

impl PendingCallTable {
    fn begin_marking(&mut self, connection: &str) -> Marking {
        if self.to_code.is_none() {
            return Marking::AfterStep;
        }
        if self.connections_in_doubt.contains(connection) {
            return Marking::Done;
        }
        if !self.has_step {
            self.deliver(Frame::Pause(Pause {}));
            return Marking::AfterStep;
        }
        Marking::Due {
            inbox: Box::new(self.inbox.clone()),
            planned_steps: self.planned_steps,
        }
    }

    /// Whether a parked program is woken for its connections, and returns to the node that has them.
    pub fn is_woken_by_input(&self) -> bool {
        let state = self.inbox.cluster.state();
        state.all_members_support(Feature::ConnectionWakes)
    }

    /// Begins the plan of a step. The step settles all writes but those whose answers are not in its heap.
    pub fn settle_answered_writes(&mut self) {
        self.has_step = true;
        self.planned_steps += 1;
        self.connections_in_doubt = self
            .connections
            .in_doubt(self.is_woken_by_input())
            .iter()
            .map(tcp::describe)
            .collect();
    }

    /// Continues from the task's own last step, with the connections that its record has in doubt.
    pub fn restore_doubts(&mut self, program: &TaskProgram) {
        let listed = program
            .under_way
            .iter()
            .filter(|call| call.call == CONNECTIONS_CALL);
        self.connections_in_doubt = listed.map(|call| call.what.clone()).collect();
    }

    /// Whether a body or a WebSocket is in progress, which can neither wait nor move to another node.
    pub(super) fn has_open_stream(&self) -> bool {
        self.calls()
            .any(|call| matches!(call.stage, Stage::Live { .. }) && !call.is_tcp())
    }
}
