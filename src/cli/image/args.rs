//! The arguments of `mcp-v8 image`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// The `image` subcommands.
#[derive(Debug, Subcommand)]
pub enum ImageArgs {
    /// Show an image's contents and how it differs from another image
    Inspect(ImageInspectArgs),
    /// Run code in a session restored from an image, and optionally save the resulting image
    Run(Box<ImageRunArgs>),
}

/// Show an image's contents and how it differs from another image.
///
/// The exit code is 1 if an image is unreadable or invalid.
#[derive(Debug, Args)]
pub struct ImageInspectArgs {
    /// The image file, or `base` for the built-in image that every session starts from
    #[arg(value_name = "FILE|base")]
    pub file: PathBuf,
    /// Compare with this image
    #[arg(long, value_name = "FILE|base", default_value = "base")]
    pub against: PathBuf,
    /// Maximum number of changed pages to list, largest changes first
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub top: usize,
    /// Print the report as JSON
    #[arg(long)]
    pub json: bool,
}

/// Arguments of `image run`.
#[derive(Debug, Args)]
pub struct ImageRunArgs {
    /// The code to run
    #[arg(value_name = "CODE", allow_negative_numbers = true)]
    pub code: String,
    /// Start from this image
    #[arg(long, value_name = "FILE|base", default_value = "base")]
    pub from: PathBuf,
    /// Save the resulting image to this file, which must not exist
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
    /// Print one line of JSON for each console call, and one for the result or the error
    #[arg(long)]
    pub json: bool,
}
