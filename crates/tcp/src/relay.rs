//! The host call through which a run uses a connection. It opens one, or attaches to one that the run has resumed.
//!
//! Binary pieces are the connection's bytes. Text pieces are JSON, and start TLS, report it, or end the output.

use std::future::pending;
use std::sync::Arc;

use egress::policy::{Destination, Policy, TCP};
use egress::{
    CallContext, CallEnd, CallInput, CallLogEntry, CallOutput, Effect, Exchange, Failure,
    FailureCode, HostCall, StartedCall,
};
use futures::future::BoxFuture;
use serde::Deserialize;
use serde_json::json;

use crate::ack_pacer::AckPacer;
use crate::connection::{Attachment, Connection};
use crate::link::{Action, Event, Link};
use crate::messages::{asks_for_other_servers, expects_answer};
use crate::table::{ConnectionTable, Entry};
use crate::target::{Target, describe};
use crate::tls::TlsOptions;
use crate::warnings;

#[derive(Deserialize)]
struct Request {
    id: u32,
    /// Absent if the connection is already open.
    connect: Option<Address>,
}

#[derive(Deserialize)]
struct Address {
    host: String,
    port: u16,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum ControlMessage {
    Tls(TlsOptions),
    Shutdown,
}

/// Whether a call uses a connection that is already open.
pub fn is_attachment(request: &str) -> bool {
    parse(request).is_ok_and(|request: Request| request.connect.is_none())
}

fn parse<T: for<'text> Deserialize<'text>>(json: impl AsRef<[u8]>) -> Result<T, Failure> {
    serde_json::from_slice(json.as_ref()).map_err(|error| {
        let message = format!("the request about a TCP connection is invalid: {error}");
        Failure::new(FailureCode::InvalidRequest, message)
    })
}

impl HostCall for ConnectionTable {
    /// An attachment has no effect by itself. [`ConnectionTable::set_before_write`] covers its writes.
    fn effect(&self, policy: &Policy, request: &str) -> Option<Effect> {
        let to = self.target_of(request)?.destination;
        Some(Effect {
            rule: policy.tcp_effects(&to)?,
            is_allowed: policy.permit_tcp(&to).is_ok(),
            ..Effect::unrepeatable(&describe(&to))
        })
    }

    fn record_target(&self, request: &str, entry: &CallLogEntry) {
        if let Some(target) = self.target_of(request) {
            entry.set_target(TCP, &target.destination.to_string());
        }
    }

    fn start<'a>(&'a self, call: StartedCall<'a>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Exchange {
                mut from_code,
                mut to_run,
            } = call.exchange;
            let relay = match self.open(call.context, call.request, call.entry).await {
                Ok(relay) => relay,
                Err(failure) => return to_run.fail(failure),
            };
            let reply = json!({"name": relay.to().to_string(), "is_safe": relay.is_safe});
            if !to_run.answer(&reply, None) {
                return;
            }
            let end = tokio::select! {
                biased;
                failure = relay.send(&mut from_code) => Some(CallEnd::Failed { error: failure }),
                end = relay.receive(&mut to_run) => end,
            };
            if end.is_some() {
                to_run.send_chunk(&[], false, end);
            }
        })
    }
}

impl ConnectionTable {
    /// Names the server on which a write by the call with this request may have side effects, if any.
    pub fn effect_of_write(&self, request: &str, bytes: &[u8]) -> Option<String> {
        if !expects_answer(&Action::Write(bytes.to_vec().into())) {
            return None;
        }
        let Request { id, .. } = parse(request).ok()?;
        let connection = self
            .state()
            .entries
            .get(&id)
            .map(|entry| Arc::clone(&entry.connection));
        let to = match connection {
            Some(connection) => connection.destination.clone(),
            None => self.target_of(request)?.destination,
        };
        self.policy.tcp_effects(&to).map(|_| describe(&to))
    }

    fn target_of(&self, request: &str) -> Option<Target> {
        let address = parse::<Request>(request).ok()?.connect?;
        Target::find(&self.egress, &address.host, address.port).ok()
    }

    async fn open<'a>(
        &'a self,
        context: &'a CallContext,
        request: &str,
        entry: &'a CallLogEntry,
    ) -> Result<Relay<'a>, Failure> {
        let Request { id, connect } = parse(request)?;
        let connection = match connect {
            Some(address) => Box::pin(self.connect(context, id, &address, entry)).await?,
            None => self.resumed(id, entry)?,
        };
        Ok(Relay {
            is_safe: self.policy.tcp_effects(&connection.destination).is_none(),
            attachment: connection.attach(),
            pacer: AckPacer::default(),
            table: self,
            context,
            entry,
            id,
            connection,
        })
    }

    async fn connect(
        &self,
        context: &CallContext,
        id: u32,
        address: &Address,
        entry: &CallLogEntry,
    ) -> Result<Arc<Connection>, Failure> {
        let target = Target::find(&self.egress, &address.host, address.port)?;
        let to = target.destination.clone();
        entry.set_target(TCP, &to.to_string());
        discard_journal(context);
        let permit = self.policy.permit_tcp(&to)?;
        entry.set_rule(&permit.rule);
        target
            .check_approval_rules(&self.egress, &self.policy)
            .await?;
        self.check_room(id)?;
        if self.policy.tcp_effects(&to).is_some() {
            context.before_side_effect(entry).await?;
        }
        let (stream, peer) = target.connect(&self.egress, &permit).await?;
        self.check_room(id)?;
        let is_login = target.login.is_some();
        let (link, events) = Link::start(self.egress.clone(), target, stream);
        let connection = Arc::new(Connection::new(to, peer, is_login, link, events));
        let entry = Entry {
            connection: Arc::clone(&connection),
            is_left: false,
            has_written: false,
        };
        self.state().entries.insert(id, entry);
        Ok(connection)
    }

    fn resumed(&self, id: u32, log_entry: &CallLogEntry) -> Result<Arc<Connection>, Failure> {
        log_entry.hide_while_idle();
        let state = self.state();
        let Some(entry) = state.entries.get(&id) else {
            return Err(Failure::new(
                FailureCode::ConnectionLost,
                "the connection was lost",
            ));
        };
        let to = &entry.connection.destination;
        log_entry.set_target(TCP, &to.to_string());
        entry.connection.check(&self.policy)?;
        log_entry.set_rule(&self.policy.permit_tcp(to)?.rule);
        if entry.is_left {
            let message = "the connection was not resumed";
            return Err(Failure::new(FailureCode::InvalidRequest, message));
        }
        Ok(Arc::clone(&entry.connection))
    }
}

/// A run that has used a connection cannot be replayed.
fn discard_journal(context: &CallContext) {
    if let Some(journal) = &context.journal {
        journal.discard();
    }
}

/// Passes messages between one call and its connection.
struct Relay<'a> {
    table: &'a ConnectionTable,
    context: &'a CallContext,
    entry: &'a CallLogEntry,
    id: u32,
    connection: Arc<Connection>,
    attachment: Attachment,
    /// Whether the operator has declared that writes to this server are safe to repeat.
    is_safe: bool,
    pacer: AckPacer,
}

impl Relay<'_> {
    fn to(&self) -> &Destination {
        &self.connection.destination
    }

    /// Performs the worker's messages, one at a time. Returns only on a failure.
    async fn send(&self, from_code: &mut CallInput) -> Failure {
        let mut has_written = false;
        while let Some(chunk) = from_code.next().await {
            let action = chunk.and_then(|chunk| {
                if !chunk.is_text {
                    return Ok(Action::Write(chunk.bytes.into()));
                }
                parse(chunk.bytes).map(|message| match message {
                    ControlMessage::Tls(options) => Action::StartTls(options),
                    ControlMessage::Shutdown => Action::Shutdown,
                })
            });
            let action = match action {
                Ok(action) => action,
                Err(failure) => return failure,
            };
            if self.connection.is_login && asks_for_other_servers(&action) {
                self.table.warnings.add(warnings::other_servers(self.to()));
            }
            if !self.is_safe && expects_answer(&action) {
                if let Err(failure) = self.before_unsafe_write(!has_written).await {
                    return failure;
                }
                has_written = true;
            }
            let lease = self.context.lease.clone();
            self.connection
                .perform(self.attachment, action, lease)
                .await;
            if self.connection.is_postgres() {
                self.table.state().has_used_postgres = true;
            }
            self.pacer.after_write().await;
        }
        pending().await
    }

    async fn before_unsafe_write(&self, is_first: bool) -> Result<(), Failure> {
        if let Some(before_write) = self.table.before_write.get() {
            before_write(self.to()).await?;
        }
        if is_first {
            discard_journal(self.context);
            self.context.before_side_effect(self.entry).await?;
        }
        let mut state = self.table.state();
        if let Some(entry) = state.entries.get_mut(&self.id) {
            entry.has_written = true;
        }
        state.first_written.get_or_insert_with(|| self.to().clone());
        if state.abandoned.contains(self.to()) {
            state.abandoned.retain(|server| server != self.to());
            let warning = warnings::broken_after_write(&self.to().to_string());
            self.table.warnings.add_critical(warning);
        }
        Ok(())
    }

    /// Sends each event when the worker asks for it. Returns the end that is still to be sent.
    async fn receive(&self, to_run: &mut CallOutput) -> Option<CallEnd> {
        let mut has_received = false;
        while to_run.chunk_requested().await {
            let event = self.connection.next_event(self.attachment).await;
            if !std::mem::replace(&mut has_received, true) {
                discard_journal(self.context);
            }
            if self.connection.take_masked() {
                self.table.warnings.add(warnings::masked(self.to()));
            }
            self.pacer.before_input().await;
            let continues = match event {
                Event::Data(bytes) => to_run.send_chunk(&bytes, false, None),
                Event::Secured(session) => {
                    to_run.send_chunk(json!(session).to_string().as_bytes(), true, None)
                }
                Event::Masked => true,
                Event::End(failure) => return Some(self.end(failure)),
            };
            if !continues {
                break;
            }
        }
        None
    }

    fn end(&self, failure: Option<Failure>) -> CallEnd {
        let state = &mut *self.table.state();
        // Nothing but the client's greeting was written to a connection whose login or handshake has failed.
        let was_usable = failure
            .as_ref()
            .is_none_or(|failure| failure.code == FailureCode::ConnectionLost);
        if let Some(entry) = state.entries.get_mut(&self.id) {
            if was_usable && entry.has_write_in_doubt() {
                let warning = warnings::broken_after_write(&self.to().to_string());
                self.table.warnings.add_critical(warning);
            } else if was_usable && entry.has_written && self.connection.is_in_conversation() {
                // An opaque server's input may have been only a part of its answer.
                self.table
                    .warnings
                    .add_critical(warnings::broken_in_use(self.to()));
            }
            entry.has_written = false;
        }
        failure.map_or(CallEnd::Well {}, |error| CallEnd::Failed { error })
    }
}
