//! `mcp-v8 key`: the keys with which callers show who they are.

use std::io::{self, Write as _};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{Args, Subcommand};
use cluster::proto::{AdminKey, CreateKeyRequest, ListKeysRequest, RevokeKeyRequest};
use serde::Serialize;

use super::Exit;
use super::admin::{AdminError, Connection, ConnectionArgs, Form, columns, ended, print};
use crate::caller::Role;
use crate::duration::parse as time;
use crate::service::access::Key;
use crate::wire::rfc3339;

/// Which keys there are, and who may call with them.
///
/// A server that was started with --auth keys takes them as `Authorization: Bearer KEY`; commands of this program with a
/// --url send the one in MCP_V8_TOKEN.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  export MCP_V8_TOKEN=$(mcp-v8 key create me --role admin)
  mcp-v8 key create ci --owner team:data --expires 90d
  mcp-v8 key revoke ci

Reaches a node as `mcp-v8 admin` does, and ends with the same codes.")]
pub struct KeyArgs {
    #[command(flatten)]
    pub connection: ConnectionArgs,
    #[command(subcommand)]
    pub command: KeyCommand,
}

/// What to do with keys.
#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// Make one and print it: it is shown this once, and kept by nobody
    Create {
        /// Its name, under which its holder is known
        #[arg(value_name = "NAME")]
        name: String,
        /// What may be done with it: viewers read, users run code, admins do everything with whatever belongs to anybody
        #[arg(long, value_enum, value_name = "ROLE", default_value_t = Role::User)]
        role: Role,
        /// To whom belongs what is made with it [default: NAME; of an admin's key: admin]
        #[arg(long, value_name = "OWNER")]
        owner: Option<String>,
        /// For how long it holds, such as 12h or 90d [default: until it is revoked]
        #[arg(long, value_name = "TIME", value_parser = time)]
        expires: Option<Duration>,
        /// Do nothing when there is a key of the name
        #[arg(long)]
        if_none: bool,
    },
    /// Which there are
    List,
    /// Forget one: no node takes it any more
    Revoke {
        #[arg(value_name = "NAME")]
        name: String,
    },
}

#[derive(Serialize)]
struct Made<'a> {
    name: &'a str,
    key: &'a str,
}

#[derive(Serialize)]
struct Revoked<'a> {
    revoked: &'a str,
}

#[derive(Serialize)]
struct Keys {
    keys: Vec<Listed>,
}

#[derive(Serialize)]
struct Listed {
    name: String,
    owner: String,
    role: String,
    created_at: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at: Option<String>,
}

impl From<AdminKey> for Listed {
    fn from(key: AdminKey) -> Self {
        Self {
            name: key.name,
            owner: key.owner,
            role: key.role,
            created_at: rfc3339(key.created_ms),
            expires_at: (key.expires_ms > 0).then(|| rfc3339(key.expires_ms)),
        }
    }
}

/// Does what the command line says.
pub async fn key(args: KeyArgs) -> anyhow::Result<Exit> {
    Ok(ended(run(args).await))
}

async fn run(args: KeyArgs) -> Result<Exit, AdminError> {
    let connection = Connection::new(&args.connection)?;
    let form = args.connection.output;
    match args.command {
        KeyCommand::Create {
            name,
            role,
            owner,
            expires,
            if_none,
        } => {
            if if_none && keys(&connection).await?.iter().any(|key| key.name == name) {
                eprintln!("mcp-v8: there is a key {name:?} already");
                return Ok(Exit::Completed);
            }
            let owner = owner.unwrap_or_else(|| match role {
                Role::Admin => "admin".to_owned(),
                _ => name.clone(),
            });
            create(&connection, form, &name, role, owner, expires).await
        }
        KeyCommand::List => list(&connection, form).await,
        KeyCommand::Revoke { name } => {
            let request = RevokeKeyRequest { name: name.clone() };
            let revoke = connection.call(request, async |mut client, request| {
                client.revoke_key(request).await
            });
            revoke.await?;
            print(form, &Revoked { revoked: &name }, |_| {
                format!("{name} is revoked")
            })?;
            Ok(Exit::Completed)
        }
    }
}

async fn create(
    connection: &Connection,
    form: Form,
    name: &str,
    role: Role,
    owner: String,
    expires: Option<Duration>,
) -> Result<Exit, AdminError> {
    let key = Key::random();
    let until = expires.map(|time| SystemTime::now() + time);
    let until = until.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    let request = CreateKeyRequest {
        name: name.to_owned(),
        hash: key.hash().bytes().to_vec(),
        owner,
        role: role.as_str().to_owned(),
        expires_ms: until.map_or(0, |since| {
            u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
        }),
    };
    let made = connection.call(request, async |mut client, request| {
        client.create_key(request).await
    });
    made.await?;
    let key = key.reveal();
    match form {
        // Alone, for a shell that takes it.
        Form::Table => writeln!(io::stdout(), "{key}")?,
        Form::Json => print(form, &Made { name, key }, |_| String::new())?,
    }
    Ok(Exit::Completed)
}

async fn keys(connection: &Connection) -> Result<Vec<AdminKey>, AdminError> {
    let listed = connection.call(ListKeysRequest {}, async |mut client, request| {
        client.list_keys(request).await
    });
    Ok(listed.await?.keys)
}

async fn list(connection: &Connection, form: Form) -> Result<Exit, AdminError> {
    let keys = keys(connection).await?.into_iter().map(Listed::from);
    let keys = Keys {
        keys: keys.collect(),
    };
    print(form, &keys, |it| {
        let cells = |key: &Listed| {
            let expires = key.expires_at.clone();
            vec![
                key.name.clone(),
                key.role.clone(),
                key.owner.clone(),
                key.created_at.clone(),
                expires.unwrap_or_else(|| "never".to_owned()),
            ]
        };
        let rows: Vec<_> = it.keys.iter().map(cells).collect();
        columns(&["NAME", "ROLE", "OWNER", "MADE", "EXPIRES"], &rows)
    })?;
    Ok(Exit::Completed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_a_unit() {
        assert_eq!(time("90d"), Ok(Duration::from_secs(90 * 86_400)));
        assert_eq!(time("12h"), Ok(Duration::from_secs(12 * 3600)));
        for wrong in ["", "90", "0d", "-1d", "1.5h", "d", "99999999999999999999w"] {
            assert!(time(wrong).is_err(), "{wrong}");
        }
    }
}
