//! `admin erase`: starts erasures and waits for them.

mod args;
mod report;

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use base::erased::spawn_blocking;
use cluster::proto::{EraseRequest, ErasureKind, ListErasuresRequest};
use common::util::backoff::Backoff;

pub use self::args::EraseCommand;
use self::args::EraseOptions;
use self::report::ErasureList;
pub use self::report::ErasureReport;
use super::{AdminError, Connection, ConnectionArgs, print};
use crate::cli::Exit;

/// The delay between polls grows from the first value to the second, because each poll is an audit line.
const POLL_DELAY_MIN: Duration = Duration::from_millis(100);
const POLL_DELAY_MAX: Duration = Duration::from_secs(1);

/// Runs an `admin erase` subcommand.
pub async fn run(args: &ConnectionArgs, command: &EraseCommand) -> Result<Exit, AdminError> {
    let (kind, owner, name, options) = match command {
        EraseCommand::Owner { owner, options } => (ErasureKind::Owner, Some(owner), "", options),
        EraseCommand::Session {
            name,
            owner,
            options,
        } => (ErasureKind::Session, owner.as_ref(), name.as_str(), options),
        EraseCommand::Task { id, owner, options } => {
            (ErasureKind::Task, owner.as_ref(), id.as_str(), options)
        }
        EraseCommand::List => {
            print(args.format(), &list(args).await?, ErasureList::table)?;
            return Ok(Exit::Completed);
        }
        EraseCommand::Wait { id: Some(id) } => {
            let report = wait_for(args, *id, ErasureReport::is_done).await?;
            print(args.format(), &report, ErasureReport::text)?;
            return Ok(exit_of(&report));
        }
        EraseCommand::Wait { id: None } => {
            let all = poll(args, ErasureReport::is_done).await?;
            print(args.format(), &all, ErasureList::table)?;
            return Ok(exit_of_wait(
                all.erasures.iter().all(ErasureReport::is_done),
            ));
        }
    };
    // An unset shell variable must not select the default owner's session.
    if owner.is_some_and(String::is_empty) {
        eprintln!("mcp-v8: the owner's name is empty");
        return Ok(Exit::Usage);
    }
    let request = EraseRequest {
        kind: kind.into(),
        owner: owner.cloned().unwrap_or_default(),
        name: name.to_owned(),
    };
    erase(args, request, options).await
}

async fn erase(
    args: &ConnectionArgs,
    mut request: EraseRequest,
    options: &EraseOptions,
) -> Result<Exit, AdminError> {
    let session = (request.kind() == ErasureKind::Session).then(|| request.name.clone());
    let planned = Connection::new(args)?
        .call_long("", request.clone(), async |mut client, request| {
            client.plan_erasure(request).await
        })
        .await?;
    let plan = ErasureReport::new(planned, session.clone());
    if options.dry_run {
        print(args.format(), &plan, ErasureReport::text)?;
        return Ok(Exit::Completed);
    }
    // A mistyped name must not pass for a successful erasure.
    if plan.is_empty() && !options.deleted {
        eprintln!(
            "mcp-v8: found nothing to erase: check the name and the owner, or pass --deleted if it was deleted earlier"
        );
        return Ok(Exit::Failed);
    }
    if !options.yes {
        if !io::stdin().is_terminal() {
            eprintln!(
                "mcp-v8: an erasure cannot be undone: pass --yes to confirm it, or --dry-run to preview it"
            );
            return Ok(Exit::Usage);
        }
        if !confirm(&plan).await {
            eprintln!("mcp-v8: nothing was erased");
            return Ok(Exit::Failed);
        }
    }
    // A retry must name the same task, even though its row is gone by then.
    if let Some(task) = &plan.task {
        request.name.clone_from(task);
        request.owner.clone_from(&plan.owner);
    }
    // A new connection, so that the time at the prompt does not count towards the timeout.
    let started = Connection::new(args)?
        .call_long("", request, async |mut client, request| {
            client.erase(request).await
        })
        .await?;
    let started = ErasureReport::new(started, session);
    if options.no_wait {
        print(args.format(), &started, ErasureReport::text)?;
        return Ok(Exit::Completed);
    }
    let id = started.id.unwrap_or_default();
    eprintln!("mcp-v8: erasure {id} has started, and continues if this command ends");
    let mut report = wait_for(args, id, |report| {
        report.is_done() || report.awaits_only_down_nodes()
    })
    .await?;
    report.take_names_from(started);
    print(args.format(), &report, ErasureReport::text)?;
    if report.awaits_only_down_nodes() {
        return Ok(Exit::Failed);
    }
    Ok(exit_of(&report))
}

async fn confirm(plan: &ErasureReport) -> bool {
    eprintln!(
        "{}\n\nThis cannot be undone. Type `erase` to continue:",
        plan.text()
    );
    let answer = spawn_blocking(|| io::stdin().lines().next()).await;
    matches!(answer, Ok(Some(Ok(line))) if line.trim() == "erase")
}

/// Success means that the bucket is clean too.
fn exit_of(report: &ErasureReport) -> Exit {
    if report.is_done() && report.is_retained_by_bucket() {
        eprintln!(
            "mcp-v8: the nodes are clean, but this bucket retains the data as old versions: delete the noncurrent versions under \
             the cluster's prefix, or wait for your lifecycle rule"
        );
        return Exit::Failed;
    }
    exit_of_wait(report.is_done())
}

fn exit_of_wait(is_done: bool) -> Exit {
    if is_done {
        return Exit::Completed;
    }
    eprintln!("mcp-v8: timed out, but the cluster continues: run `mcp-v8 admin erase wait`");
    Exit::TimedOut
}

async fn list(args: &ConnectionArgs) -> Result<ErasureList, AdminError> {
    let reply = Connection::new(args)?
        .call(ListErasuresRequest {}, async |mut client, request| {
            client.list_erasures(request).await
        })
        .await?;
    let reports = reply
        .erasures
        .into_iter()
        .map(|status| ErasureReport::new(status, None));
    Ok(ErasureList {
        erasures: reports.collect(),
    })
}

/// Lists the erasures once all of them meet the condition, or once no node has made progress within the timeout.
async fn poll(
    args: &ConnectionArgs,
    condition: impl Fn(&ErasureReport) -> bool,
) -> Result<ErasureList, AdminError> {
    let connection = Connection::new(args)?;
    let mut backoff = Backoff::new(POLL_DELAY_MIN, POLL_DELAY_MAX);
    loop {
        let all = Box::pin(list(args)).await?;
        if all.erasures.iter().all(&condition) || connection.is_overdue() {
            return Ok(all);
        }
        connection.observe_operations().await;
        backoff.sleep().await;
    }
}

/// Returns one erasure once it meets the condition, or at the timeout.
async fn wait_for(
    args: &ConnectionArgs,
    id: u64,
    condition: fn(&ErasureReport) -> bool,
) -> Result<ErasureReport, AdminError> {
    let all = poll(args, |report| report.id != Some(id) || condition(report)).await?;
    let report = all
        .erasures
        .into_iter()
        .find(|report| report.id == Some(id));
    report.ok_or_else(|| AdminError::Refused {
        message: format!(
            "the cluster has no record of erasure {id}: see `mcp-v8 admin erase list`"
        ),
    })
}
