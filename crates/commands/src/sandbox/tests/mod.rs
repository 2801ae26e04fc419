//! Tests that run real commands. They need bubblewrap, user namespaces, curl and perl.

mod confinement;
mod defaults;
mod limits;
mod network;
#[path = "../../../../../tests/it/support/confinement.rs"]
mod prerequisites;
mod running;
#[path = "../../../../../tests/it/support/skip.rs"]
mod skip;

use std::time::Duration;

use common::config::{CommandsConfig, NetConfig};
use egress::Egress;
use tempfile::TempDir;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;

use self::prerequisites::can_run_commands;
use super::{CommandSpec, Exit, Finished, RunningCommand, Sandbox, StartError};

const PATIENCE: Duration = Duration::from_secs(120);

struct Fixture {
    sandbox: Sandbox,
    workspace: TempDir,
    data: TempDir,
}

#[derive(Debug)]
struct Output {
    finished: Finished,
    stdout: String,
    stderr: String,
}

impl Fixture {
    async fn new(configure: impl FnOnce(&mut CommandsConfig)) -> Self {
        Self::try_new(&NetConfig::default(), configure)
            .await
            .unwrap()
    }

    async fn try_new(
        net: &NetConfig,
        configure: impl FnOnce(&mut CommandsConfig),
    ) -> Result<Self, StartError> {
        let data = tempfile::tempdir().unwrap();
        let mut config = CommandsConfig::default();
        configure(&mut config);
        let sandbox = Sandbox::start(config, data.path(), Egress::new(net).unwrap()).await?;
        let workspace = sandbox.temporary_workspace(data.path()).unwrap();
        Ok(Self {
            sandbox,
            workspace,
            data,
        })
    }

    fn spec(&self, script: &str) -> CommandSpec {
        let args = vec!["-c".to_owned(), script.to_owned()];
        CommandSpec::new("bash", args, self.workspace.path().to_owned())
    }

    async fn spawn(&self, script: &str) -> RunningCommand {
        self.sandbox.spawn(self.spec(script)).await.unwrap()
    }

    async fn run(&self, script: &str) -> Output {
        finish(self.spawn(script).await).await
    }

    /// Runs a script that must succeed, and returns its standard output.
    async fn stdout(&self, script: &str) -> String {
        let output = self.run(script).await;
        assert_eq!(output.finished.exit, Exit::Code(0), "{script}: {output:?}");
        output.stdout
    }
}

async fn finish(mut command: RunningCommand) -> Output {
    drop(command.stdin.take());
    let (stdout, stderr) = (
        read_all(command.stdout.take()),
        read_all(command.stderr.take()),
    );
    let all = async { tokio::join!(command.wait(), stdout, stderr) };
    let (finished, stdout, stderr) = tokio::time::timeout(PATIENCE, all)
        .await
        .expect("the command ends");
    Output {
        finished,
        stdout,
        stderr,
    }
}

async fn read_all(pipe: Option<pipe::Receiver>) -> String {
    let mut text = String::new();
    pipe.unwrap().read_to_string(&mut text).await.unwrap();
    text
}

/// Waits until the command has written one byte.
async fn first_byte(command: &mut RunningCommand) -> u8 {
    command.stdout.as_mut().unwrap().read_u8().await.unwrap()
}
