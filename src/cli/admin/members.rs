//! Membership commands. By default, each command returns once its change has taken effect.

use std::sync::atomic::{AtomicU64, Ordering};

use cluster::proto::{
    AddMemberRequest, AdminMember, ChangeMemberRequest, MemberChange, MoveLeadReply,
    MoveLeadRequest, NodeStatusReply,
};
use serde::Serialize;

use super::args::OutputFormat;
use super::connection::{Connection, member};
use super::drain::{set_draining, successor, wait_idle};
use super::error::AdminError;
use super::print::{columns, print};
use super::survey::Survey;
use crate::cli::Exit;

/// One member in the table or JSON output.
#[derive(Debug, Serialize)]
pub struct MemberRow {
    node: u64,
    name: String,
    address: String,
    /// leader, voter or learner.
    role: &'static str,
    /// Whether the learner is a compute node.
    compute: bool,
    /// up, starting, draining, failed, no answer, or down.
    state: &'static str,
    /// Whether the cluster considers the member alive.
    alive: bool,
    draining: bool,
    version: String,
    http_address: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    matched_index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_log_index: Option<u64>,
}

impl MemberRow {
    /// Whether this member is a compute node with the id `node`.
    pub fn is_compute_node(&self, node: u64) -> bool {
        self.compute && self.node == node
    }
}

#[derive(Serialize)]
struct Members {
    members: Vec<MemberRow>,
}

#[derive(Serialize)]
struct ChangeReport<'a> {
    member: &'a str,
    done: &'static str,
}

/// Builds one row per member from the most authoritative member list and each member's own response.
pub fn rows(survey: &Survey) -> Vec<MemberRow> {
    let leader = survey.leader().map(|leader| leader.node);
    let row = |member: &AdminMember| {
        let answer = survey.status(&member.name);
        MemberRow {
            node: member.node,
            name: member.name.clone(),
            address: member.address.clone(),
            role: match (Some(member.node) == leader, member.voter) {
                (true, _) => "leader",
                (false, true) => "voter",
                (false, false) => "learner",
            },
            compute: member.compute,
            state: state(member, answer),
            alive: member.alive,
            draining: member.draining,
            version: member.version.clone(),
            http_address: member.http_address.clone(),
            matched_index: member.matched_index,
            last_log_index: answer.map(|answer| answer.last_log_index),
        }
    };
    survey.overview.members.iter().map(row).collect()
}

/// A member's displayed state. The cluster detects a failure only after a lease expires, and never without a quorum, so
/// a missing response is reported directly.
fn state(member: &AdminMember, answer: Option<&NodeStatusReply>) -> &'static str {
    match answer {
        None if member.alive => "no answer",
        None => "down",
        Some(answer) if answer.phase == "failed" => "failed",
        Some(answer) if answer.phase != "member" || !member.alive => "starting",
        Some(_) if member.draining => "draining",
        Some(_) => "up",
    }
}

/// Lists the members of the cluster.
pub async fn list(connection: &Connection, form: OutputFormat) -> Result<Exit, AdminError> {
    let survey = Survey::collect(connection).await?;
    let has_leader = survey.leader().is_some();
    let members = rows(&survey);
    print(form, &Members { members }, |value| {
        let mut text = table(&value.members);
        if !has_leader {
            text.push_str(
                "\n\n! the cluster has no leader and cannot commit writes: see `mcp-v8 admin status` for details",
            );
        }
        text
    })?;
    Ok(if has_leader {
        Exit::Completed
    } else {
        Exit::Failed
    })
}

fn table(members: &[MemberRow]) -> String {
    let head = [
        "ID",
        "NAME",
        "ROLE",
        "STATE",
        "ADDRESS",
        "HTTP",
        "VERSION",
        "LAST INDEX",
    ];
    let row = |member: &MemberRow| {
        vec![
            member.node.to_string(),
            member.name.clone(),
            String::from(if member.compute {
                "compute"
            } else {
                member.role
            }),
            member.state.to_owned(),
            member.address.clone(),
            member.http_address.clone(),
            member.version.clone(),
            member
                .last_log_index
                .map(|index| index.to_string())
                .unwrap_or_default(),
        ]
    };
    columns(&head, &members.iter().map(row).collect::<Vec<_>>())
}

pub(super) fn report_change(
    form: OutputFormat,
    member: &str,
    done: &'static str,
) -> Result<Exit, AdminError> {
    print(form, &ChangeReport { member, done }, |value| {
        format!("{}: {}", value.member, value.done)
    })?;
    Ok(Exit::Completed)
}

/// Adds a node that is waiting to join.
pub async fn add(
    connection: &Connection,
    form: OutputFormat,
    address: &str,
    learner: bool,
    no_wait: bool,
) -> Result<Exit, AdminError> {
    let request = AddMemberRequest {
        target: None,
        address: address.to_owned(),
        stay_learner: learner,
    };
    let added = connection
        .call(request, async |mut client, request| {
            client.add_member(request).await
        })
        .await?;
    let id = added.node.to_string();
    if no_wait {
        return report_change(form, &id, "added");
    }
    wait(connection, form, &id, learner).await
}

/// Waits until a member has caught up and, unless `learner` is set, has become a voter.
pub async fn wait(
    connection: &Connection,
    form: OutputFormat,
    name: &str,
    learner: bool,
) -> Result<Exit, AdminError> {
    let learner = require(connection, name).await?.compute || learner;
    let waiting = if learner {
        "the member has not caught up"
    } else {
        "the member is not a voter yet"
    };
    connection
        .wait(waiting, async |status| {
            let member = member(status, name)?;
            connection.observe_catch_up(status, name).await;
            let caught_up = member.alive && member.incarnation > 0;
            // During a change of the voters, `voter` is also true for a member that is about to lose its vote.
            (caught_up && (learner || (member.voter && !status.joint))).then_some(())
        })
        .await?;
    report_change(form, name, if learner { "follows" } else { "has a vote" })
}

async fn require(connection: &Connection, name: &str) -> Result<AdminMember, AdminError> {
    let status = connection.overview().await?;
    member(&status, name)
        .cloned()
        .ok_or_else(|| AdminError::Refused {
            message: format!("no member is named {name}"),
        })
}

fn change_request(name: &str, change: MemberChange, force: bool) -> ChangeMemberRequest {
    ChangeMemberRequest {
        member: name.to_owned(),
        change: change.into(),
        force,
        ..ChangeMemberRequest::default()
    }
}

async fn change(connection: &Connection, request: ChangeMemberRequest) -> Result<(), AdminError> {
    let changed = connection.call(request, async |mut client, request| {
        client.change_member(request).await
    });
    changed.await.map(|_| ())
}

/// Promotes a learner to a voter.
pub async fn promote(
    connection: &Connection,
    form: OutputFormat,
    name: &str,
) -> Result<Exit, AdminError> {
    require(connection, name).await?;
    connection
        .wait(
            "the member has not caught up with the log yet",
            async |status| {
                let last = status.last_log_index;
                let member = member(status, name)?;
                connection.observe_catch_up(status, name).await;
                // The leader has no matched index for itself.
                let near = member
                    .matched_index
                    .is_none_or(|matched| matched + 1000 >= last);
                (member.voter || member.compute || near).then_some(())
            },
        )
        .await?;
    change(
        connection,
        change_request(name, MemberChange::Promote, false),
    )
    .await?;
    wait(connection, form, name, false).await
}

/// Demotes a voter to a learner.
pub async fn demote(
    connection: &Connection,
    form: OutputFormat,
    name: &str,
    force: bool,
) -> Result<Exit, AdminError> {
    change(
        connection,
        change_request(name, MemberChange::Demote, force),
    )
    .await?;
    connection
        .wait("the member is still a voter", async |status| {
            (!status.joint && member(status, name).is_none_or(|member| !member.voter)).then_some(())
        })
        .await?;
    report_change(form, name, "is no longer a voter")
}

/// Removes a member permanently.
pub async fn remove(
    connection: &Connection,
    form: OutputFormat,
    name: &str,
    drained: bool,
    force: bool,
) -> Result<Exit, AdminError> {
    // The removed node may be the only endpoint, so the members are read first.
    let status = connection.overview().await?;
    if drained {
        set_draining(connection, name, true).await?;
        wait_idle(connection, name).await?;
    }
    if drained || force || !is_in_service(connection, &status, name).await {
        leave(
            connection,
            change_request(name, MemberChange::Remove, force),
        )
        .await?;
    } else {
        drain_and_leave(connection, name).await?;
    }
    if let Some(learner) = replacement_for(&status, name) {
        eprintln!(
            "mcp-v8: warning: without {name}, the cluster tolerates fewer failures; to let the learner {learner} \
             replace it, run `mcp-v8 admin members promote {learner}`"
        );
    }
    report_change(form, name, "removed")
}

/// The name of a learner that could take over the member's vote, if losing that vote lowers the fault tolerance.
fn replacement_for<'a>(status: &'a NodeStatusReply, name: &str) -> Option<&'a str> {
    let voters = status.members.iter().filter(|member| member.voter).count();
    member(status, name).filter(|leaving| leaving.voter && voters % 2 == 1)?;
    let mut members = status.members.iter();
    let learner = members.find(|member| member.alive && !member.voter && !member.compute)?;
    Some(&learner.name)
}

/// Whether a member responds and takes work, and another voter could take that work over.
async fn is_in_service(connection: &Connection, status: &NodeStatusReply, name: &str) -> bool {
    let Some(leaving) = member(status, name).filter(|member| member.alive && !member.draining)
    else {
        return false;
    };
    connection.first_status_of(name).await.is_some()
        && successor(connection, status, leaving.node).await.is_some()
}

/// Removes a member after its accepted runs. If that fails, the member goes back into service.
async fn drain_and_leave(connection: &Connection, name: &str) -> Result<(), AdminError> {
    set_draining(connection, name, true).await?;
    let removal = async {
        wait_idle(connection, name).await?;
        leave(
            connection,
            change_request(name, MemberChange::Remove, false),
        )
        .await
    };
    let removed = removal.await;
    if removed.is_err()
        && let Err(error) = set_draining(connection, name, false).await
    {
        eprintln!(
            "mcp-v8: {name} may still be drained ({error}); run `mcp-v8 admin undrain {name}`"
        );
    }
    removed
}

async fn leave(connection: &Connection, request: ChangeMemberRequest) -> Result<(), AdminError> {
    let name = &request.member;
    let waiting = "the member's blobs are still being copied to other nodes (see `mcp-v8 admin blobs`); \
                   use --force to skip this wait";
    let fewest = AtomicU64::new(u64::MAX);
    let removed = connection.wait(waiting, async |status| {
        match change(connection, request.clone()).await {
            Err(AdminError::NotYet { .. }) => {
                let mut missing = 0;
                for member in status
                    .members
                    .iter()
                    .filter(|member| member.voter && member.alive)
                {
                    let answer = connection.first_status_of(&member.name).await;
                    missing += answer
                        .and_then(|(_, status)| status.blobs)
                        .map_or(0, |blobs| blobs.missing);
                }
                if missing < fewest.fetch_min(missing, Ordering::Relaxed) && missing > 0 {
                    connection.observe_progress(format!(
                        "the voters still lack {missing} copies of blobs"
                    ));
                }
                None
            }
            // The wait below determines whether the member was removed.
            Err(AdminError::OutcomeUnknown { .. }) => Some(Ok(())),
            removed => Some(removed),
        }
    });
    removed.await??;
    connection
        .wait("the node is still a member", async |status| {
            (!status.joint && member(status, name).is_none()).then_some(())
        })
        .await
}

/// Removes a member so that a new node can join under the same name.
pub async fn replace(
    connection: &Connection,
    form: OutputFormat,
    name: &str,
    force: bool,
) -> Result<Exit, AdminError> {
    let status = connection.overview().await?;
    if let Some(member) = member(&status, name)
        && member.alive
        && !force
    {
        let message = format!(
            "{name} appears to be running: stop it and wait until `members` shows it as down, or use --force"
        );
        return Err(AdminError::Refused { message });
    }
    let request = ChangeMemberRequest {
        disk_lost: true,
        ..change_request(name, MemberChange::Remove, force)
    };
    leave(connection, request).await?;
    report_change(
        form,
        name,
        "removed; start the new node of this name now, with an empty directory",
    )
}

/// Transfers the leadership to another voter.
pub async fn transfer_leader(
    connection: &Connection,
    form: OutputFormat,
    to: Option<&str>,
) -> Result<Exit, AdminError> {
    let moved = move_lead(connection, to.unwrap_or_default()).await?;
    let name = connection
        .wait(
            "the other nodes do not follow the new leader yet",
            async |status| {
                let leader = member(status, &moved.leader.to_string())?;
                (status.leader == moved.leader).then(|| leader.name.clone())
            },
        )
        .await?;
    report_change(form, &name, "leads")
}

pub(super) async fn move_lead(
    connection: &Connection,
    to: &str,
) -> Result<MoveLeadReply, AdminError> {
    let request = MoveLeadRequest {
        target: None,
        to: to.to_owned(),
    };
    let moved = connection.call(request, async |mut client, request| {
        client.transfer_leader(request).await
    });
    moved.await
}
