//! `mcp-v8 tag`: manages tags, which name small values and heaps, through the HTTP API.

use std::io;

use axum::http::Method;
use bytes::Bytes;
use clap::{Args, Subcommand};
use wire::{HandOverBody, PutTagBody, TagBody, TagListBody, TagVersionBody};

use super::exec::{report_refusal, usage_error};
use super::server::Server;
use super::session::{parse, percent_encode};
use super::{Exit, http_client, lists, source};

/// Number of tags requested per page.
const PAGE: usize = 1000;

/// Arguments of `tag`.
#[derive(Debug, Args)]
pub struct TagArgs {
    #[command(flatten)]
    pub server: Server,
    #[command(subcommand)]
    pub command: TagCommand,
}

/// The `tag` subcommands.
#[derive(Debug, Subcommand)]
pub enum TagCommand {
    /// Create or update a tag, and print its version
    Put {
        #[arg(value_name = "TAG")]
        tag: String,
        /// The tag's value: JSON, or @FILE to read the JSON from a file
        #[arg(
            value_name = "JSON|@FILE",
            allow_hyphen_values = true,
            required_unless_present = "heap"
        )]
        value: Option<String>,
        /// Point the tag at this heap, which is retained for as long as the tag points at it
        #[arg(long, value_name = "HEAP")]
        heap: Option<String>,
        /// Write only if the tag has this version; 0 means that the tag must not exist
        #[arg(long, value_name = "N")]
        if_version: Option<u64>,
    },
    /// Print a tag
    Get {
        #[arg(value_name = "TAG")]
        tag: String,
    },
    /// List tags, sorted by name
    List {
        /// List only tags whose names start with this prefix
        #[arg(value_name = "PREFIX", default_value = "")]
        prefix: String,
        /// List only tags that point at this heap
        #[arg(long, value_name = "HEAP", conflicts_with = "prefix")]
        heap: Option<String>,
    },
    /// Transfer a tag to another owner (admins only): a person, team:NAME, or admin
    Chown {
        #[arg(value_name = "TAG")]
        tag: String,
        #[arg(value_name = "OWNER")]
        owner: String,
    },
    /// Delete a tag
    Delete {
        #[arg(value_name = "TAG")]
        tag: String,
        /// Delete only if the tag has this version
        #[arg(long, value_name = "N")]
        if_version: Option<u64>,
    },
}

/// Runs a `tag` subcommand.
pub async fn tag(args: TagArgs) -> anyhow::Result<Exit> {
    let TagArgs { server, command } = args;
    match command {
        TagCommand::Put {
            tag,
            value,
            heap,
            if_version,
        } => {
            let value = match source::json("the value", value) {
                Ok(value) => value,
                Err(error) => return Ok(usage_error(&error)),
            };
            let body = PutTagBody {
                value,
                heap,
                if_version,
            };
            let json = Bytes::from(serde_json::to_vec(&body)?);
            let body = Some(("application/json", json));
            let reply = http_client::send(&server.url, Method::PUT, &path(&tag), body).await?;
            print_version(&server, &reply)
        }
        TagCommand::Get { tag } => {
            let reply = http_client::call(&server.url, &path(&tag), None).await?;
            if !reply.status.is_success() {
                return report_refusal(&reply);
            }
            server.print(&parse::<TagBody>(&reply)?, write_tag)
        }
        TagCommand::List { prefix, heap } => list(&server, &prefix, heap.as_deref()).await,
        TagCommand::Chown { tag, owner } => {
            let json = Bytes::from(serde_json::to_vec(&HandOverBody { owner })?);
            let (path, body) = (path(&tag) + "/chown", Some(("application/json", json)));
            let reply = http_client::send(&server.url, Method::POST, &path, body).await?;
            if !reply.status.is_success() {
                return report_refusal(&reply);
            }
            server.print(&parse::<TagBody>(&reply)?, write_tag)
        }
        TagCommand::Delete { tag, if_version } => {
            let version = if_version.map_or_else(String::new, |it| format!("?if_version={it}"));
            let path = path(&tag) + &version;
            let reply = http_client::send(&server.url, Method::DELETE, &path, None).await?;
            print_version(&server, &reply)
        }
    }
}

async fn list(server: &Server, prefix: &str, heap: Option<&str>) -> anyhow::Result<Exit> {
    let mut all = TagListBody {
        tags: Vec::new(),
        next_cursor: None,
    };
    let which = match heap {
        Some(heap) => format!("heap={}", percent_encode(heap)),
        None => format!("prefix={}", percent_encode(prefix)),
    };
    let take = |page: TagListBody| {
        all.tags.extend(page.tags);
        page.next_cursor
    };
    let path = format!("/api/tags?limit={PAGE}&{which}");
    if let Some(refused) = server.pages(&path, take).await? {
        return Ok(refused);
    }
    let table = || lists::tags(&all.tags);
    server.print_list(&all, table, |all, out| {
        let mut tags = all.tags.iter();
        tags.try_for_each(|tag| write_tag(tag, out))
    })
}

fn print_version(server: &Server, reply: &http_client::Reply) -> anyhow::Result<Exit> {
    if !reply.status.is_success() {
        return report_refusal(reply);
    }
    server.print(&parse::<TagVersionBody>(reply)?, |tag, out| {
        writeln!(out, "{:?}  version {}", tag.name, tag.version)
    })
}

fn write_tag(tag: &TagBody, out: &mut dyn io::Write) -> io::Result<()> {
    let heap = tag
        .heap
        .as_deref()
        .map_or_else(String::new, |heap| format!("  heap {heap}"));
    writeln!(
        out,
        "{:?}  {}  version {}{heap}",
        tag.name,
        tag.value.get(),
        tag.version
    )
}

fn path(tag: &str) -> String {
    format!("/api/tags/{}", percent_encode(tag))
}
