//! Follows an agent's event stream, and resumes it if the connection or the node is lost.

use std::io::Write;

use agents::{Agent, AgentEvent, AgentStatus, WaitReason};
use anyhow::Context as _;

use super::path;
use super::text::Transcript;
use crate::cli::event_stream::EventStream;

/// Writes the events after number `after`, and returns the agent once it needs a message to continue.
pub async fn follow(
    url: &str,
    id: &str,
    mut after: u64,
    transcript: &mut Transcript<impl Write>,
) -> anyhow::Result<Agent> {
    let route = |after: u64| path(id, &format!("/events?after={after}"));
    let mut opened = EventStream::connect(url, &route(after)).await;
    loop {
        let events = opened.with_context(|| format!("can't follow agent {id}"))?;
        if let Some(agent) = read(events, &mut after, transcript).await? {
            return Ok(agent);
        }
        transcript.remark("The connection was lost; reconnecting.")?;
        opened = EventStream::reconnect(url, &route(after)).await;
    }
}

/// Reads one connection. Returns `None` if it ends before the agent stops.
async fn read(
    mut events: EventStream,
    after: &mut u64,
    transcript: &mut Transcript<impl Write>,
) -> anyhow::Result<Option<Agent>> {
    while let Some(event) = events.next_event().await? {
        let data = event.data.as_str();
        match event.name.as_str() {
            "delta" => transcript.delta(&serde_json::from_str(data)?)?,
            "output" => transcript.output(&serde_json::from_str(data)?)?,
            "status" => {
                let agent: Agent = serde_json::from_str(data)?;
                match &agent.waiting {
                    Some(wait)
                        if matches!(wait.reason, WaitReason::Approval | WaitReason::Overload) =>
                    {
                        transcript.remark(&format!("Waiting: {}", wait.message))?;
                    }
                    _ if agent.status == AgentStatus::Running => {}
                    _ => return Ok(Some(agent)),
                }
            }
            // A newer server may have further kinds of events.
            _ => {
                if let Ok(event) = serde_json::from_str::<AgentEvent>(data) {
                    *after = event.seq;
                    transcript.event(&event)?;
                }
            }
        }
    }
    Ok(None)
}
