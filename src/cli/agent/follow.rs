//! Follows an agent's event stream, and resumes it if the connection or the node is lost.

use std::io::Write;
use std::time::Duration;

use anyhow::{Context as _, bail};
use axum::http::Method;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use memchr::memmem;
use service::agents::{Agent, AgentEvent, AgentStatus, WaitReason};
use tokio::time::{sleep, timeout};

use super::text::Transcript;
use super::{Refused, path};
use crate::cli::http_client;

/// The server sends a keep-alive every 15 seconds.
const SILENCE_MAX: Duration = Duration::from_secs(45);
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
const RECONNECTS_MAX: u32 = 60;
const EVENT_BYTES_MAX: usize = 64 << 20;

/// Writes the events after number `after`, and returns the agent once it needs a message to continue.
pub async fn follow(
    url: &str,
    id: &str,
    mut after: u64,
    transcript: &mut Transcript<impl Write>,
) -> anyhow::Result<Agent> {
    // A server that was never reached is not waited for.
    let mut reconnects_left = 0;
    loop {
        let path = path(id, &format!("/events?after={after}"));
        let opened = timeout(
            SILENCE_MAX,
            http_client::open(url, Method::GET, &path, None),
        )
        .await;
        match opened
            .context("the server does not respond")
            .and_then(|it| Ok(it?))
        {
            Ok(response) if response.status().is_success() => {
                if let Some(agent) = read(response.into_body(), &mut after, transcript).await? {
                    return Ok(agent);
                }
                transcript.remark("The connection was lost; reconnecting.")?;
                reconnects_left = RECONNECTS_MAX;
            }
            Ok(response) if reconnects_left == 0 || response.status().is_client_error() => {
                bail!(Refused(http_client::read_reply(url, response).await?));
            }
            Err(error) if reconnects_left == 0 => {
                return Err(error.context(format!("can't follow agent {id}")));
            }
            _ => reconnects_left -= 1,
        }
        sleep(RECONNECT_DELAY).await;
    }
}

/// Reads one connection. Returns `None` if it ends before the agent stops.
async fn read(
    mut body: Incoming,
    after: &mut u64,
    transcript: &mut Transcript<impl Write>,
) -> anyhow::Result<Option<Agent>> {
    let mut buffer = Vec::new();
    while let Ok(Some(Ok(frame))) = timeout(SILENCE_MAX, body.frame()).await {
        buffer.extend_from_slice(&frame.into_data().unwrap_or_default());
        while let Some(end) = memmem::find(&buffer, b"\n\n") {
            let event = String::from_utf8(buffer.drain(..end + 2).collect())?;
            // The server writes each event's JSON on a single line.
            let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
            let (Some(name), Some(data)) = (field("event: "), field("data: ")) else {
                continue;
            };
            match name {
                "delta" => transcript.delta(&serde_json::from_str(data)?)?,
                "output" => transcript.output(&serde_json::from_str(data)?)?,
                "status" => {
                    let agent: Agent = serde_json::from_str(data)?;
                    match &agent.waiting {
                        Some(wait)
                            if matches!(
                                wait.reason,
                                WaitReason::Approval | WaitReason::Overload
                            ) =>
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
        if buffer.len() > EVENT_BYTES_MAX {
            bail!("the server sent an event of more than {EVENT_BYTES_MAX} bytes");
        }
    }
    Ok(None)
}
