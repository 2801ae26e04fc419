//! The part of `mcp-v8 sandbox` that verifies the sandbox of shell commands.

use std::io;

use commands::{ConfinementReport, verify_confinement};
use common::config::{Config, Machine, Settings};

use super::args::SandboxArgs;

/// Attempts each forbidden operation from inside a command. Returns `None` if commands are disabled.
pub async fn verify(args: &SandboxArgs) -> anyhow::Result<Option<ConfinementReport>> {
    let file = args.config.as_deref().map(Settings::from_file);
    let mut settings = file.transpose()?.unwrap_or_default();
    if !args.allow_commands && settings.allow_commands != Some(true) {
        return Ok(None);
    }
    settings.allow_commands = Some(true);
    let config = Config::new(settings, &Machine::read())?;
    let Some(mut commands) = config.commands else {
        return Ok(None);
    };
    commands.private_paths.extend(args.config.clone());
    commands.private_paths.extend(config.cluster.directory);
    Ok(Some(verify_confinement(commands).await?))
}

/// Prints the report as text.
pub fn print(report: &ConfinementReport, out: &mut impl io::Write) -> io::Result<()> {
    writeln!(out, "\nAttempts from inside a shell command")?;
    for attempt in &report.attempts {
        let verdict = if attempt.stopped {
            "stopped"
        } else {
            "NOT STOPPED"
        };
        let line = format!("  {:<38} {verdict:<11} {}", attempt.what, attempt.detail);
        writeln!(out, "{}", line.trim_end())?;
    }
    let approximate = report.approximate_limits.join(", ");
    writeln!(out, "\nApproximate limits of commands: {approximate}")
}
