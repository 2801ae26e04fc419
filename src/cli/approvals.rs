//! `mcp-v8 approvals`: lists and decides approvals through the HTTP API.

use std::io::{self, Write};

use clap::{Args, Subcommand};
use common::util::json_text;
use tasks::approvals::ApprovalKind;
use wire::{ApprovalBody, ApprovalListBody, DecidedBody, DecisionBody};

use super::exec::{report_refusal, usage_error};
use super::server::Server;
use super::session::{parse, percent_encode};
use super::{Exit, http_client, source};

/// Arguments of `approvals`.
#[derive(Debug, Args)]
pub struct ApprovalsArgs {
    #[command(flatten)]
    pub server: Server,
    #[command(subcommand)]
    pub command: Option<ApprovalsCommand>,
}

/// The `approvals` subcommands.
#[derive(Debug, Subcommand)]
pub enum ApprovalsCommand {
    /// List the calls that wait for a decision, oldest first (the default command)
    List,
    /// Allow a call to be sent once
    Approve(DecisionArgs),
    /// Deny a call, which then fails in the code
    Deny {
        #[command(flatten)]
        decision: DecisionArgs,
        /// For a call whose response was lost: give the code this response instead of an error
        #[arg(long, value_name = "JSON|@FILE")]
        outcome: Option<String>,
    },
}

/// The arguments that `approve` and `deny` share.
#[derive(Debug, Args)]
pub struct DecisionArgs {
    /// The approval's id, as shown by `approvals list`
    #[arg(value_name = "APPROVAL")]
    id: String,
    /// Record this reason; the code sees the reason for a denial
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

/// Runs an `approvals` subcommand.
pub async fn approvals(args: ApprovalsArgs) -> anyhow::Result<Exit> {
    let ApprovalsArgs { server, command } = args;
    let mut open = ApprovalListBody::default();
    let listed = server.pages("/api/approvals?limit=1000", |page: ApprovalListBody| {
        open.approvals.extend(page.approvals);
        page.next_cursor
    });
    if let Some(refused) = listed.await? {
        return Ok(refused);
    }
    let (approve, DecisionArgs { id, reason }, outcome) = match command {
        None | Some(ApprovalsCommand::List) => return server.print(&open, write_list),
        Some(ApprovalsCommand::Approve(decision)) => (true, decision, None),
        Some(ApprovalsCommand::Deny { decision, outcome }) => (false, decision, outcome),
    };
    let outcome = match source::json("--outcome", outcome) {
        Ok(outcome) => outcome.map(|it| json_text::parse(it.get())),
        Err(error) => return Ok(usage_error(&error)),
    };
    let Some(approval) = open.approvals.iter().find(|it| it.approval_id == id) else {
        anyhow::bail!("approval {id:?} is not open: `mcp-v8 approvals` lists those that are");
    };
    if approve && approval.arguments.is_none() {
        anyhow::bail!(
            "the call's arguments cannot be read at the moment, so it was not approved; try again later"
        );
    }
    let path = format!(
        "/api/tasks/{}/approvals/{}",
        percent_encode(&approval.task_id),
        percent_encode(&id)
    );
    let json = serde_json::to_vec(&DecisionBody {
        approve,
        reason,
        outcome: outcome.transpose()?,
    })?;
    let reply = http_client::call(&server.url, &path, Some(json.into())).await?;
    if !reply.status.is_success() {
        return report_refusal(&reply);
    }
    server.print(&parse::<DecidedBody>(&reply)?, |decided, out| {
        let verb = if decided.approved {
            "approved"
        } else {
            "denied"
        };
        writeln!(out, "{verb} {id}")
    })
}

fn write_list(list: &ApprovalListBody, out: &mut dyn Write) -> io::Result<()> {
    if list.approvals.is_empty() {
        eprintln!("no open approvals");
    }
    list.approvals
        .iter()
        .try_for_each(|it| write_approval(it, out))
}

fn write_approval(approval: &ApprovalBody, out: &mut dyn Write) -> io::Result<()> {
    let ApprovalBody {
        approval_id,
        task_id,
        requested_at,
        ..
    } = approval;
    let author = approval.requested_by.as_ref();
    let author = author.map_or(String::new(), |name| format!("  by {}", visible(name)));
    let tool = visible(&approval.tool);
    writeln!(
        out,
        "{approval_id}  {tool}  task {task_id}  {requested_at}{author}"
    )?;
    if approval.kind == ApprovalKind::Outcome {
        writeln!(
            out,
            "  This call was sent and its response was lost. Approving sends it again."
        )?;
    }
    if let Some(warning) = &approval.warning {
        writeln!(out, "  Warning: {}.", visible(warning))?;
    }
    match &approval.arguments {
        Some(arguments) => writeln!(out, "  {}", visible(arguments.get())),
        None => writeln!(
            out,
            "  The arguments cannot be read at the moment; see the node's log."
        ),
    }
}

/// Escapes the characters with which code could hide or reorder text on the approver's terminal.
fn visible(text: &str) -> String {
    let escape = |character: char| match character {
        '"' | '\'' | '\\' => character.to_string(),
        _ => character.escape_debug().to_string(),
    };
    text.chars().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_control_and_direction_characters() {
        assert_eq!(
            visible("\"é\u{1b}[2K\u{9b}\u{202e}\""),
            r#""é\u{1b}[2K\u{9b}\u{202e}""#
        );
    }
}
