//! `mcp-v8 image`: debugging commands that inspect and compare session images, and run code from them.

mod args;
mod file;
mod inspect;
mod run;

pub use self::args::ImageArgs;
use super::Exit;

/// Runs an `image` subcommand.
pub async fn image(args: ImageArgs) -> anyhow::Result<Exit> {
    match args {
        ImageArgs::Inspect(args) => inspect::inspect(&args),
        ImageArgs::Run(args) => run::run(*args).await,
    }
}
