//! `mcp-v8 image run`: runs code in a session restored from an image file.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::time::Duration;

use anyhow::Context as _;
use common::config::{PerLimit, SandboxMode, StateConfig};
use process_image::StateId;
use sha2::{Digest as _, Sha256};
use supervisor::session::{Origin, Session};
use supervisor::{
    ConsoleLine, Engine, Options, Outcome, RunAction, RunHost, RunLimits, RunRequest, Workers,
};
use tokio_util::sync::CancellationToken;

use super::args::ImageRunArgs;
use super::file::ImageFile;
use crate::cli::Exit;
use crate::cli::terminal;

/// The host interface for the run. It prints console output and provides nothing else.
struct Terminal {
    is_json: bool,
}

impl Terminal {
    fn write(&self, field: &str, text: &str) -> io::Result<()> {
        if self.is_json {
            writeln!(terminal::stdout(), "{}", serde_json::json!({ field: text }))
        } else {
            writeln!(terminal::stdout(), "{text}")
        }
    }
}

impl RunHost for Terminal {
    fn print(&self, line: ConsoleLine) {
        // If standard output is closed, the error is reported when the result is written.
        drop(match (line.is_chunk, self.is_json) {
            (false, _) => self.write("output", &line.text),
            (true, true) => self.write("written", &line.text),
            (true, false) => terminal::stdout().write_progress(&line.text),
        });
    }

    fn called_out(&self) -> bool {
        false
    }

    fn restart(&self, cause: supervisor::RestartCause, _: std::time::Duration) {
        eprintln!("mcp-v8: {}", cause.notice());
    }
}

/// Runs code in a session restored from an image, and saves the resulting image if `--save` is given.
pub async fn run(args: ImageRunArgs) -> anyhow::Result<Exit> {
    supervisor::kernel::check_sessions().await?;
    let engine = Engine::embedded(embedded_engine::built()).context("can't load the engine")?;
    let image = match ImageFile::open(&engine, &args.from) {
        Ok(image) => image,
        Err(error) => {
            eprintln!("mcp-v8: {error:#}");
            return Ok(Exit::Failed);
        }
    };
    let save = args.save.as_ref().map(|path| {
        File::options()
            .read(true)
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)
            .with_context(|| format!("can't create {}", path.display()))
    });
    let save = save.transpose()?;
    let workers = Workers::start(engine, Options::new(1, SandboxMode::Auto))
        .await
        .context("can't start V8")?;
    let ended = run_from(&workers, image, &args, save).await;
    workers.shutdown().await;
    ended
}

async fn run_from(
    workers: &Workers,
    image: ImageFile,
    args: &ImageRunArgs,
    save: Option<File>,
) -> anyhow::Result<Exit> {
    let limits = StateConfig::default().into();
    let parent = image.header.state();
    let mut session = Session::open(workers, Origin::Image(image.file), limits)
        .await
        .context("can't restore a session from the image")?;
    let terminal = Terminal { is_json: args.json };
    let attempt = session
        .run(request(&args.code), &terminal, CancellationToken::new())
        .await
        .context("can't run the code")?;
    let exit = match &attempt.ended().outcome {
        Outcome::Done(done) => match &done.error {
            None => {
                terminal
                    .write("result_text", &done.result_text)
                    .context("can't write to standard output")?;
                Exit::Completed
            }
            Some(error) if args.json => {
                terminal.write("error", &format!("{}: {}", error.name, error.message))?;
                Exit::Failed
            }
            Some(error) => {
                eprintln!("{}: {}", error.name, error.message);
                Exit::Failed
            }
        },
        Outcome::TimedOut(_) => Exit::TimedOut,
        Outcome::OutOfMemory(_) => Exit::OutOfMemory,
        Outcome::Cancelled => Exit::Cancelled,
        Outcome::Crashed { .. } | Outcome::InterpreterFailed { .. } => Exit::Crashed,
    };
    let Some(save) = save else {
        attempt.abort();
        session.close().await;
        return Ok(exit);
    };
    // Derive the new state's id from the parent state and the delta.
    let mut name = Sha256::new();
    name.update(parent.0);
    name.update(attempt.encoded().map_or(&[][..], |(delta, _)| &delta[..]));
    attempt
        .commit(StateId(name.finalize().into()))
        .context("can't commit the run")?;
    session.save(save).await.context("can't write the image")?;
    session.close().await;
    Ok(exit)
}

fn request(code: &str) -> RunRequest {
    let limits = PerLimit::BUILTIN;
    RunRequest {
        code: code.to_owned(),
        language: supervisor::Language::Auto,
        input_json: None,
        limits: RunLimits {
            timeout: Duration::from_millis(limits.timeout_ms.default),
            heap_bytes_max: limits.heap_mb.default << 20,
            array_buffer_bytes_max: limits.array_buffer_mb.default << 20,
            memory_bytes_max: limits.memory_mb.default << 20,
            stack_bytes_max: limits.stack_kb.default << 10,
            template_bytes: 0,
            result_bytes_max: limits.result_bytes.default,
        },
        reproducible: None,
        ask: RunAction::Run,
        secret_names: Vec::new(),
        features_json: String::new(),
        program: None,
        files: None,
    }
}
