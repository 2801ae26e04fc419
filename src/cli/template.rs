//! `mcp-v8 template`: manages templates through the HTTP API.

use std::collections::BTreeMap;
use std::io;

use anyhow::{anyhow, bail};
use axum::http::Method;
use bytesize::ByteSize;
use clap::{Args, Subcommand};
use runs::templates::Template;
use runs::workspace::{FileContents, FilePath};
use wire::{PutTemplateBody, SessionBody, TemplateListBody};

use super::args::LanguageArg;
use super::exec::{report_refusal, usage_error};
use super::http_client::{self, Reply};
use super::project::Project;
use super::run_options::RunOptionArgs;
use super::server::Server;
use super::session::{self, parse, percent_encode};
use super::source::{self, Source};
use super::{Exit, lists};

/// Arguments of `template`.
#[derive(Debug, Args)]
pub struct TemplateArgs {
    #[command(flatten)]
    server: Server,
    #[command(subcommand)]
    command: TemplateCommand,
}

#[derive(Debug, Subcommand)]
enum TemplateCommand {
    /// Create or replace a template, from setup code, a session or a heap
    Create(Box<CreateArgs>),
    /// List your templates and the shared ones
    List,
    /// Show a template's heap, engine and size
    Show { name: String },
    /// Let all owners use and read a template (admins only)
    Share { name: String },
    /// Stop sharing a template (admins only)
    Unshare { name: String },
    /// Move a template to the server's current engine by replaying its runs
    Rebuild { name: String },
    /// Delete a template; sessions that started from it are unaffected
    Delete { name: String },
}

#[derive(Debug, Args)]
struct CreateArgs {
    /// The name; the template `default` applies to requests that name none
    name: String,
    /// The setup code, a file that contains it, or - for standard input; its top-level names become globals
    #[arg(value_name = "CODE|FILE|-", required_unless_present_any = ["from", "heap"])]
    code: Option<String>,
    /// Set the language; auto uses the file extension, or else tries JavaScript and then TypeScript
    #[arg(long, value_enum, default_value_t = LanguageArg::Auto, conflicts_with_all = ["from", "heap"])]
    language: LanguageArg,
    /// Use the current state of this session
    #[arg(long, value_name = "SESSION", conflicts_with_all = ["code", "heap", "input", "file"])]
    from: Option<String>,
    /// Use this heap
    #[arg(long, value_name = "HEAP", conflicts_with_all = ["code", "input", "file"])]
    heap: Option<String>,
    /// Pass this JSON to the code as `input`
    #[arg(long, value_name = "JSON|@FILE")]
    input: Option<String>,
    /// Copy this file to the same relative path in the workspace before the code runs; repeatable
    #[arg(long, value_name = "PATH")]
    file: Vec<String>,
    /// Tell MCP clients what the template provides
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Let all owners use and read the template (admins only)
    #[arg(long)]
    shared: bool,
    #[command(flatten)]
    options: RunOptionArgs,
}

/// Runs a `template` subcommand.
pub async fn template(TemplateArgs { server, command }: TemplateArgs) -> anyhow::Result<Exit> {
    let url = &server.url;
    let reply = match &command {
        TemplateCommand::Create(args) => match args.body() {
            Ok(body) => create(url, args, body).await?,
            Err(error) => return Ok(usage_error(&error)),
        },
        TemplateCommand::List => http_client::call(url, "/api/templates", None).await?,
        TemplateCommand::Show { name } => http_client::call(url, &path(name), None).await?,
        TemplateCommand::Share { name } => set_shared(url, name, true).await?,
        TemplateCommand::Unshare { name } => set_shared(url, name, false).await?,
        TemplateCommand::Rebuild { name } => {
            http_client::send(url, Method::POST, &(path(name) + "/rebuild"), None).await?
        }
        TemplateCommand::Delete { name } => {
            http_client::send(url, Method::DELETE, &path(name), None).await?
        }
    };
    if !reply.status.is_success() {
        return report_refusal(&reply);
    }
    match command {
        TemplateCommand::Delete { name } => server.print_deleted(&name),
        TemplateCommand::List => {
            let list: TemplateListBody = parse(&reply)?;
            let table = || lists::templates(&list.templates);
            server.print_list(&list, table, |list, out| {
                list.templates
                    .iter()
                    .try_for_each(|template| write_summary(template, out))
            })
        }
        TemplateCommand::Show { .. } => server.print(&parse(&reply)?, write_details),
        _ => server.print(&parse(&reply)?, write_summary),
    }
}

impl CreateArgs {
    fn body(&self) -> anyhow::Result<PutTemplateBody> {
        let mut files = BTreeMap::new();
        let mut setup = None;
        if let Some(argument) = &self.code {
            let source = Source::read(argument, self.language)?;
            let project = Project::collect_setup(argument, source, &self.file)?;
            for warning in &project.warnings {
                eprintln!("mcp-v8: {warning}");
            }
            files = project.files;
            setup = Some((project.source.code, project.source.language.into()));
        }
        for path in &self.file {
            files.extend([read_file(path)?]);
        }
        let (code, language) = setup.unzip();
        Ok(PutTemplateBody {
            code,
            language,
            input: source::json("--input", self.input.clone())?,
            files,
            heap: self.heap.clone(),
            description: self.description.clone(),
            shared: self.shared.then_some(true),
            ..self.options.to_options().into()
        })
    }
}

fn read_file(path: &str) -> anyhow::Result<(FilePath, FileContents)> {
    let target = FilePath::try_from(path.to_owned()).map_err(|error| anyhow!("--file: {error}"))?;
    let contents = source::read_bytes(path.as_ref()).map_err(|error| anyhow!("{error}"))?;
    Ok((target, contents.into()))
}

async fn create(url: &str, args: &CreateArgs, mut body: PutTemplateBody) -> anyhow::Result<Reply> {
    if let Some(name) = &args.from {
        let reply = http_client::call(url, &session::path(name, ""), None).await?;
        if !reply.status.is_success() {
            return Ok(reply);
        }
        body.heap = parse::<SessionBody>(&reply)?.heap;
        if body.heap.is_none() {
            bail!("session {name:?} is empty: run the setup code in it first");
        }
    }
    put(url, &args.name, &body).await
}

async fn set_shared(url: &str, name: &str, shared: bool) -> anyhow::Result<Reply> {
    let reply = http_client::call(url, &path(name), None).await?;
    if !reply.status.is_success() {
        return Ok(reply);
    }
    let Template { heap, version, .. } = parse(&reply)?;
    let body = PutTemplateBody {
        heap: Some(heap),
        shared: Some(shared),
        if_version: Some(version),
        ..PutTemplateBody::default()
    };
    put(url, name, &body).await
}

async fn put(url: &str, name: &str, body: &PutTemplateBody) -> anyhow::Result<Reply> {
    let body = Some(("application/json", serde_json::to_vec(body)?.into()));
    Ok(http_client::send(url, Method::PUT, &path(name), body).await?)
}

fn path(name: &str) -> String {
    format!("/api/templates/{}", percent_encode(name))
}

fn write_summary(template: &Template, out: &mut dyn io::Write) -> io::Result<()> {
    let mut parts = vec![
        template.name.clone(),
        ByteSize(template.memory_bytes).to_string(),
    ];
    parts.extend(template.belongs_to.as_ref().map(|it| format!("owner {it}")));
    parts.extend(template.shared.then(|| "shared".to_owned()));
    parts.extend((!template.engine_current).then(|| "other engine".to_owned()));
    parts.push(template.description.clone());
    writeln!(out, "{}", parts.join("  ").trim_end())
}

fn write_details(template: &Template, out: &mut dyn io::Write) -> io::Result<()> {
    write_summary(template, out)?;
    writeln!(out, "heap     {}", template.heap)?;
    writeln!(out, "engine   {}", template.engine)?;
    writeln!(out, "version  {}", template.version)?;
    writeln!(out, "changed  {}", template.changed_at)?;
    writeln!(out, "warm     {}", if template.warm { "yes" } else { "no" })
}
