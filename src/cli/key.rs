//! `mcp-v8 key`: manages the API keys that callers authenticate with.

use std::io::Write as _;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{Args, Subcommand};
use cluster::proto::{AdminKey, CreateKeyRequest, ListKeysRequest, RevokeKeyRequest};
use common::caller::Role;
use common::util::duration::parse as time;
use serde::Serialize;
use service::access::Key;
use wire::rfc3339;

use super::admin::{
    AdminError, Connection, ConnectionArgs, OutputFormat, columns, print, report_outcome,
};
use super::{Exit, terminal};

/// Create, list and revoke API keys.
///
/// Unless it runs with --auth tokens alone, a server accepts a key as `Authorization: Bearer KEY`. Commands that
/// have a --url flag send the key in MCP_V8_TOKEN.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  export MCP_V8_TOKEN=$(mcp-v8 key create me --role admin)
  mcp-v8 key create ci --owner team:data --expires 90d
  mcp-v8 key revoke ci

Connects to a node in the same way as `mcp-v8 admin`, and uses the same exit codes.")]
pub struct KeyArgs {
    #[command(flatten)]
    pub connection: ConnectionArgs,
    #[command(subcommand)]
    pub command: KeyCommand,
}

/// The `key` subcommands.
#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// Create a key and print it; the key is not stored and cannot be shown again
    Create {
        /// The key's name, which identifies its holder
        #[arg(value_name = "NAME")]
        name: String,
        /// Set the key's role: viewers can read, users can run code, and admins have full access to every owner's data
        #[arg(long, value_enum, value_name = "ROLE", default_value_t = Role::User)]
        role: Role,
        /// Set the owner of everything created with the key [default: NAME, or admin for an admin key]
        #[arg(long, value_name = "OWNER")]
        owner: Option<String>,
        /// Expire the key after this duration, such as 12h or 90d [default: until it is revoked]
        #[arg(long, value_name = "TIME", value_parser = time)]
        expires: Option<Duration>,
        /// Do nothing if a key with this name already exists
        #[arg(long)]
        if_none: bool,
    },
    /// List keys
    List,
    /// Revoke a key, so that no node accepts it
    Revoke {
        #[arg(value_name = "NAME")]
        name: String,
    },
}

#[derive(Serialize)]
struct CreatedKey<'a> {
    name: &'a str,
    key: &'a str,
}

#[derive(Serialize)]
struct RevokedKey<'a> {
    revoked: &'a str,
}

#[derive(Serialize)]
struct Keys {
    keys: Vec<KeyInfo>,
}

#[derive(Serialize)]
struct KeyInfo {
    name: String,
    owner: String,
    role: String,
    created_at: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at: Option<String>,
}

impl From<AdminKey> for KeyInfo {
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

/// Runs a `key` subcommand.
pub async fn key(args: KeyArgs) -> anyhow::Result<Exit> {
    Ok(report_outcome(run(args).await))
}

async fn run(args: KeyArgs) -> Result<Exit, AdminError> {
    let connection = Connection::new(&args.connection)?;
    let form = args.connection.format();
    match args.command {
        KeyCommand::Create {
            name,
            role,
            owner,
            expires,
            if_none,
        } => {
            if if_none && keys(&connection).await?.iter().any(|key| key.name == name) {
                eprintln!("mcp-v8: key {name:?} already exists");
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
            print(form, &RevokedKey { revoked: &name }, |_| {
                format!("{name} is revoked")
            })?;
            Ok(Exit::Completed)
        }
    }
}

async fn create(
    connection: &Connection,
    form: OutputFormat,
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
        // Print only the key, so that a shell can capture it.
        OutputFormat::Table => writeln!(terminal::stdout(), "{key}")?,
        OutputFormat::Json => print(form, &CreatedKey { name, key }, |_| String::new())?,
    }
    Ok(Exit::Completed)
}

async fn keys(connection: &Connection) -> Result<Vec<AdminKey>, AdminError> {
    let listed = connection.call(ListKeysRequest {}, async |mut client, request| {
        client.list_keys(request).await
    });
    Ok(listed.await?.keys)
}

async fn list(connection: &Connection, form: OutputFormat) -> Result<Exit, AdminError> {
    let keys = keys(connection).await?.into_iter().map(KeyInfo::from);
    let keys = Keys {
        keys: keys.collect(),
    };
    print(form, &keys, |it| {
        let cells = |key: &KeyInfo| {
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
    fn duration_requires_unit() {
        assert_eq!(time("90d"), Ok(Duration::from_secs(90 * 86_400)));
        assert_eq!(time("12h"), Ok(Duration::from_secs(12 * 3600)));
        for wrong in ["", "90", "0d", "-1d", "1.5h", "d", "99999999999999999999w"] {
            assert!(time(wrong).is_err(), "{wrong}");
        }
    }
}
