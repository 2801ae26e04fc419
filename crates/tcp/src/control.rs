//! The blocking calls with which a worker looks up a destination, and resumes, leaves and closes its connections.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use common::net::keepalive::Keepalive;
use common::util::{hex, shorten};
use common::warnings::Warnings;
use egress::Failure;
use egress::policy::Destination;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::table::{ConnectionTable, Entry, TableState};
use crate::target::Target;
use crate::warnings;

/// How long the end of a run waits for the node to accept the messages that the worker has already sent.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(1);
const NAME_BYTES_MAX: usize = 260;
/// Maximum number of connections in a request: the largest value of `--net-run-calls-max`.
const LISTED_MAX: usize = 1024;

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    /// Whether a socket goes to the node rather than to the HTTP bridge. Without a port: whether any might.
    Route { host: String, port: Option<u16> },
    /// The heap starts a run or a slice with these connections open.
    Resume {
        token: Option<String>,
        connections: Vec<Resumed>,
    },
    /// The heap ends a run, or pauses, with these connections open.
    Leave {
        is_end: bool,
        connections: Vec<Left>,
    },
    /// Whether the server still owes an answer after the events that the worker has `received`.
    Unanswered { id: u32, received: u64 },
    /// The code has set the socket's keepalive.
    Keepalive { id: u32, settings: Keepalive },
    /// With `is_interrupted`, the worker has ended the connection, and the code has not chosen to.
    Close { id: u32, is_interrupted: bool },
}

#[derive(Deserialize)]
struct Resumed {
    id: u32,
    /// The server, for a warning if the node no longer has the connection.
    name: String,
    is_in_doubt: bool,
}

#[derive(Deserialize)]
struct Left {
    id: u32,
    sent: u64,
    received: u64,
}

/// What has become of a connection since the heap left it.
#[derive(Serialize)]
#[serde(tag = "state", rename_all = "snake_case")]
enum Resumption {
    Open {
        has_input: bool,
    },
    /// The last `bytes` of its input are in the reply's body.
    Ended {
        bytes: usize,
        error: Option<Failure>,
    },
    Lost,
}

/// Whether a blocking call asks for the connections that an earlier run has left.
pub fn is_resumption(request: &str) -> bool {
    request.starts_with(r#"{"resume""#)
}

impl ConnectionTable {
    /// Answers a blocking call with JSON and a body.
    pub async fn answer(&self, request: &str) -> (Value, Vec<u8>) {
        let mut body = Vec::new();
        let reply = match serde_json::from_str(request) {
            Ok(Request::Route { host, port }) => json!({"is_tcp": self.routes(&host, port)}),
            Ok(Request::Resume { token, connections }) if connections.len() <= LISTED_MAX => {
                json!({"connections": self.resume(token, &connections, &mut body)})
            }
            Ok(Request::Leave {
                is_end,
                connections,
            }) if connections.len() <= LISTED_MAX => self.leave(is_end, &connections).await,
            Ok(Request::Unanswered { id, received }) => {
                json!({"is_unanswered": self.state().is_unanswered(id, received)})
            }
            Ok(Request::Keepalive { id, settings }) => {
                if let Some(entry) = self.state().entries.get(&id) {
                    entry.connection.socket.set_keepalive(settings);
                }
                json!({})
            }
            Ok(Request::Close { id, is_interrupted }) => {
                self.state().close(id, is_interrupted, &self.warnings);
                json!({})
            }
            _ => {
                json!({"error": {"code": "EINVAL", "message": "the request about TCP connections is invalid"}})
            }
        };
        (reply, body)
    }

    /// The restrictions of the run do not count here, so that the refusal of a connection can name them.
    fn routes(&self, host: &str, port: Option<u16>) -> bool {
        let Some(to) = Destination::tcp(host, port.unwrap_or(1)) else {
            return false;
        };
        Target::is_login_host(&to.host.to_string())
            || match port {
                Some(_) => self.policy.has_tcp_entry(&to),
                None => self.policy.has_tcp_host(&to),
            }
    }

    fn resume(
        &self,
        token: Option<String>,
        listed: &[Resumed],
        body: &mut Vec<u8>,
    ) -> Vec<Resumption> {
        let mut state = self.state();
        let is_same_heap = token.is_some() && state.token.take() == token;
        let ids: BTreeSet<_> = listed.iter().map(|resumed| resumed.id).collect();
        state
            .entries
            .retain(|id, entry| !entry.is_left || (is_same_heap && ids.contains(id)));
        listed
            .iter()
            .map(|resumed| self.resume_one(&mut state, resumed, body))
            .collect()
    }

    fn resume_one(
        &self,
        state: &mut TableState,
        resumed: &Resumed,
        body: &mut Vec<u8>,
    ) -> Resumption {
        let name = shorten::ellipsize_bytes(&resumed.name, NAME_BYTES_MAX);
        let mut is_in_doubt = resumed.is_in_doubt;
        let entry = state.entries.get_mut(&resumed.id);
        let (warning, resumption) = match entry.filter(|entry| entry.is_left) {
            None => (
                Some(warnings::lost(&name, self.egress.limits().tcp_idle)),
                Resumption::Lost,
            ),
            Some(entry) => {
                let connection = &entry.connection;
                if let Err(failure) = connection.check(&self.policy) {
                    (
                        Some(warnings::denied(&connection.destination, &failure)),
                        Resumption::Lost,
                    )
                } else if let Some(remainder) = connection.take_remainder() {
                    let start = body.len();
                    body.extend(remainder.data.iter().flatten());
                    let resumption = Resumption::Ended {
                        bytes: body.len() - start,
                        error: remainder.failure,
                    };
                    let warning = (!connection.has_said_farewell())
                        .then(|| warnings::closed_by_server(&connection.destination));
                    (warning, resumption)
                } else {
                    entry.is_left = false;
                    return Resumption::Open {
                        has_input: connection.has_input(),
                    };
                }
            }
        };
        if let Some(entry) = state.entries.remove(&resumed.id) {
            is_in_doubt |= entry.has_write_in_doubt();
        }
        if let Some(warning) = warning {
            self.warnings.add(warning);
        }
        if is_in_doubt {
            self.warnings
                .add_critical(warnings::broken_after_write(&name));
        }
        resumption
    }

    async fn leave(&self, is_end: bool, listed: &[Left]) -> Value {
        let connection_of = |left: &Left| {
            let state = self.state();
            let entry = state.entries.get(&left.id);
            entry.map(|entry| Arc::clone(&entry.connection))
        };
        // At a pause, a write may be waiting for the very step that follows.
        if is_end {
            let all_accepted = async {
                for left in listed {
                    if let Some(connection) = connection_of(left) {
                        connection.accepted(left.sent).await;
                    }
                }
            };
            let _ = tokio::time::timeout(ACCEPT_TIMEOUT, all_accepted).await;
        }
        let mut state = self.state();
        let accepted: Vec<_> = listed
            .iter()
            .map(|left| {
                let entry = state.entries.get_mut(&left.id)?;
                entry.is_left = true;
                Some(entry.connection.leave(left.received))
            })
            .collect();
        let unanswered: Vec<_> = listed
            .iter()
            .map(|left| state.is_unanswered(left.id, left.received))
            .collect();
        let mut random = [0; 16];
        state.token = getrandom::fill(&mut random)
            .ok()
            .map(|()| hex::encode(&random));
        json!({"token": state.token, "accepted": accepted, "unanswered": unanswered})
    }
}

impl TableState {
    fn is_unanswered(&self, id: u32, received: u64) -> bool {
        let entry = self.entries.get(&id);
        entry.is_some_and(|entry| entry.connection.is_unanswered_after(received))
    }

    fn close(&mut self, id: u32, is_interrupted: bool, of_run: &Warnings) {
        let Some(entry) = self.entries.remove(&id).filter(Entry::has_write_in_doubt) else {
            return;
        };
        let server = &entry.connection.destination;
        if is_interrupted {
            of_run.add_critical(warnings::broken_after_write(&server.to_string()));
        } else if !self.abandoned.contains(server) && self.abandoned.len() < LISTED_MAX {
            self.abandoned.push(server.clone());
        }
    }
}
