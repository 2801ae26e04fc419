//! `mcp-v8 admin`: cluster administration commands for operators.

mod args;
mod backup;
mod blobs;
mod connection;
mod connection_args;
mod contents;
mod default_socket;
mod drain;
mod engine_move;
mod engine_usage;
mod engines;
mod erase;
mod error;
mod location;
mod log;
mod login;
mod login_callback;
mod maintenance;
mod members;
mod patience;
mod perf;
mod print;
mod reclaim;
mod recover;
mod servers;
mod status;
mod survey;
mod tasks;
mod usage;

pub use self::args::{AdminArgs, OutputFormat};
use self::args::{
    AdminCommand, BackupCommand, BlobsCommand, CheckCommand, EnginesCommand, MembersCommand,
};
pub use self::connection::Connection;
pub use self::connection_args::ConnectionArgs;
pub use self::error::AdminError;
pub use self::print::{columns, print};
use super::Exit;
use super::exit::is_stdout_closed;

/// Runs an `admin` subcommand.
pub async fn admin(args: AdminArgs) -> anyhow::Result<Exit> {
    Ok(report_outcome(run(&args).await))
}

/// Converts a command's result to an exit status, printing the error, if any, to standard error.
pub fn report_outcome(ran: Result<Exit, AdminError>) -> Exit {
    match ran {
        Ok(exit) => exit,
        Err(error) if is_stdout_closed(&error) => Exit::Unread,
        Err(error) => {
            eprintln!("mcp-v8: {error}");
            error.exit()
        }
    }
}

async fn run(args: &AdminArgs) -> Result<Exit, AdminError> {
    // These commands work on files and need no connection to a cluster.
    match &args.command {
        AdminCommand::Backup {
            command: BackupCommand::Verify { file },
        } => return backup::verify(args.connection.format(), file).await,
        AdminCommand::Backup {
            command:
                BackupCommand::Restore {
                    file,
                    directory,
                    node_id,
                    allow_partial,
                    pause_tasks,
                },
        } => {
            return backup::restore(
                args.connection.format(),
                file,
                directory,
                node_id.as_deref(),
                *allow_partial,
                *pause_tasks,
            )
            .await;
        }
        AdminCommand::UnsafeRecover(args_of) => {
            return recover::recover(args.connection.format(), args_of).await;
        }
        AdminCommand::Log(log_args) => return log::log(args.connection.format(), log_args).await,
        AdminCommand::Engines {
            command: Some(EnginesCommand::Migrate { .. }),
        } => return Err(AdminError::MigrateRemoved),
        _ => {}
    }
    let connection = Connection::new(&args.connection)?;
    let form = args.connection.format();
    match &args.command {
        AdminCommand::Status => status::status(&connection, form).await,
        AdminCommand::Members { command } => {
            match command.as_ref().unwrap_or(&MembersCommand::List) {
                MembersCommand::List => members::list(&connection, form).await,
                MembersCommand::Add {
                    address,
                    learner,
                    no_wait,
                } => members::add(&connection, form, address, *learner, *no_wait).await,
                MembersCommand::Wait { member, learner } => {
                    members::wait(&connection, form, member, *learner).await
                }
                MembersCommand::Promote { member } => {
                    members::promote(&connection, form, member).await
                }
                MembersCommand::Demote { member, force } => {
                    members::demote(&connection, form, member, *force).await
                }
                MembersCommand::Remove {
                    member,
                    drain,
                    force,
                } => members::remove(&connection, form, member, *drain, *force).await,
                MembersCommand::Replace { member, force } => {
                    members::replace(&connection, form, member, *force).await
                }
            }
        }
        AdminCommand::TransferLeader { to } => {
            members::transfer_leader(&connection, form, to.as_deref()).await
        }
        AdminCommand::Drain { member, no_wait } => {
            drain::drain(&connection, form, member, *no_wait).await
        }
        AdminCommand::Undrain { member } => drain::undrain(&connection, form, member).await,
        AdminCommand::Snapshot { member } => {
            maintenance::snapshot(&connection, form, member.as_deref()).await
        }
        AdminCommand::Purge { member } => {
            maintenance::purge(&connection, form, member.as_deref()).await
        }
        AdminCommand::Compact { member } => {
            maintenance::compact(&connection, form, member.as_deref()).await
        }
        AdminCommand::Reclaim => reclaim::reclaim(&connection, form).await,
        AdminCommand::Erase { command } => Box::pin(erase::run(&args.connection, command)).await,
        AdminCommand::Contents => contents::contents(&connection, form).await,
        AdminCommand::Usage { top } => usage::usage(&connection, form, *top).await,
        AdminCommand::Tasks { command } => tasks::set_paused(&connection, form, *command).await,
        AdminCommand::Servers { start } => servers::servers(&connection, form, *start).await,
        AdminCommand::Login {
            server,
            scope,
            node,
        } => {
            Box::pin(login::login(
                &args.connection,
                server,
                scope,
                node.as_deref(),
            ))
            .await
        }
        AdminCommand::Logout { server } => login::logout(&connection, form, server).await,
        AdminCommand::Blobs {
            command: Some(BlobsCommand::DeclareLost { blobs, unreachable }),
        } => blobs::declare_lost(&connection, form, blobs, *unreachable).await,
        AdminCommand::Blobs { command } => {
            let looks_after = matches!(command, Some(BlobsCommand::Check));
            blobs::blobs(&connection, form, looks_after).await
        }
        AdminCommand::Hash { scan } => maintenance::hash(&connection, form, *scan).await,
        AdminCommand::Backup {
            command: BackupCommand::Save { file, into, keep },
        } => match (into, file) {
            (Some(place), _) => backup::save_into(&connection, form, place, *keep).await,
            (None, Some(file)) => backup::save(&connection, form, file).await,
            (None, None) => unreachable!("clap requires FILE or --into"),
        },
        AdminCommand::Backup { .. } | AdminCommand::UnsafeRecover(_) | AdminCommand::Log(_) => {
            unreachable!("offline commands are handled above")
        }
        AdminCommand::Engines { command } => {
            match command.as_ref().unwrap_or(&EnginesCommand::List) {
                EnginesCommand::List => engines::list(&connection, form).await,
                EnginesCommand::Add { file } => engines::add(&connection, form, file).await,
                EnginesCommand::Allow { engine } => {
                    engines::set(&connection, form, engine, "allowed").await
                }
                EnginesCommand::Forbid { engine } => {
                    engines::set(&connection, form, engine, "forbidden").await
                }
                EnginesCommand::Suspend { engine, force } => {
                    engines::suspend(&connection, form, engine, *force).await
                }
                EnginesCommand::Resume { engine } => {
                    engines::resume(&connection, form, engine).await
                }
                EnginesCommand::Move {
                    engine,
                    carry_values,
                    sweep_percent,
                    stop,
                } => {
                    let request = cluster::proto::MoveEngineRequest {
                        id: engine.clone(),
                        stop: *stop,
                        carry_values: *carry_values,
                        sweep_percent: *sweep_percent,
                    };
                    engine_move::set_policy(&connection, form, request).await
                }
                EnginesCommand::Migrate { .. } => unreachable!("refused above"),
                EnginesCommand::Retire { engine, force } => {
                    engines::retire(&connection, form, engine, *force).await
                }
            }
        }
        AdminCommand::Check {
            command: CheckCommand::Perf { seconds, clients },
        } => perf::perf(&connection, form, *seconds, *clients).await,
    }
}
