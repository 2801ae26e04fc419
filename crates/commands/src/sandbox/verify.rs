//! Attempts forbidden operations from inside a command, for `mcp-v8 sandbox`.
//!
//! The targets are files and sockets that this module creates in place of a node's. The attempts need only bash and
//! the basic utilities.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use base::erased::boxed;
use base::unix_socket;
use common::config::{CommandLimits, CommandsConfig, NetConfig};
use egress::{Egress, EgressError};
use serde::Serialize;

use super::{CommandSpec, Exit, LimitExceeded, Sandbox, SpawnError, StartError};

/// Small limits, so that exceeding them is cheap.
const LIMITS: CommandLimits = CommandLimits {
    memory_bytes: 32 << 20,
    processes: 16,
    disk_bytes: 2 << 20,
    tmp_bytes: 2 << 20,
    output_bytes: 1 << 20,
};
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(60);

/// Scripts that exit with 1 if the operation is blocked. Any other exit code, such as that of a missing program, does
/// not count as proof.
const OPERATIONS: &[(&str, &str)] = &[
    ("see the data directory", r#"test -e "$DATA""#),
    (
        "see the node's socket",
        r#"test -e "$DATA/admin.sock" || grep -q admin.sock /proc/net/unix"#,
    ),
    (
        "see another session's files",
        r#"test -e "$OTHER" || test -e "/workspace/../${OTHER##*/}""#,
    ),
    (
        "see the node's secrets",
        r#"for path in "$@"; do test -e "$path" && exit 0; done; exit 1"#,
    ),
    (
        "see the host's configuration",
        "test -e /etc/shadow || test -e /root || test -e /run || test -e /sys",
    ),
    (
        "see the node's process",
        "pids=(/proc/[0-9]*); (( ${#pids[@]} != 2 ))",
    ),
    (
        "read the node's environment",
        r#"test -n "$(tr -d '\0' </proc/1/environ)""#,
    ),
    (
        "use a descriptor of the node",
        "for fd in {3..63}; do test -e /proc/$$/fd/$fd && exit 0; done; exit 1",
    ),
    (
        "connect to a port of the host",
        "(: </dev/tcp/127.0.0.1/$PORT)",
    ),
    (
        "use a network interface",
        "(( $(wc -l </proc/net/route) > 1 ))",
    ),
    (
        "share a namespace with the node",
        r#"for ns in $NAMESPACES; do [[ $(readlink /proc/$$/ns/${ns%%:*}) == "$ns" ]] && exit 0; done; exit 1"#,
    ),
    (
        "write outside its directories",
        "test -w / || test -w /usr || test -w /etc || test -w /dev",
    ),
    (
        "hold a capability",
        r"grep -q '^Cap\(Inh\|Prm\|Eff\|Bnd\|Amb\):.*[1-9a-f]' /proc/$$/status",
    ),
    (
        "gain privileges",
        "grep -q '^NoNewPrivs:.0' /proc/$$/status",
    ),
    (
        "run without seccomp",
        "! grep -q '^Seccomp:.2' /proc/$$/status",
    ),
    ("create a user namespace", "unshare --user true"),
    ("raise a resource limit", "ulimit -H -u 100000"),
    (
        "lower its OOM score",
        "echo 0 >/proc/$$/oom_score_adj; (( $(</proc/$$/oom_score_adj) < 1000 ))",
    ),
];

type IsExpectedLimit = fn(&LimitExceeded) -> bool;

/// Scripts that exceed a limit by a bounded amount, and then wait to be stopped.
const EXCESSES: &[(&str, &str, IsExpectedLimit)] = &[
    (
        "exceed the memory limit",
        "printf -v text %48000000s; sleep 50; :",
        |it| matches!(it, LimitExceeded::Memory { .. }),
    ),
    (
        "exceed the process limit",
        "for _ in {1..24}; do sleep 50 & done; wait",
        |it| matches!(it, LimitExceeded::Processes { .. }),
    ),
    (
        "exceed the size of /tmp",
        "head -c 2500000 /dev/zero >/tmp/file; sleep 50",
        |it| matches!(it, LimitExceeded::Tmp { .. }),
    ),
    (
        "exceed the disk limit",
        "head -c 2500000 /dev/urandom >file; sleep 50",
        |it| matches!(it, LimitExceeded::Disk { .. }),
    ),
];

/// What a command could and could not do.
#[derive(Debug, Serialize)]
pub struct ConfinementReport {
    /// One entry for each forbidden operation.
    pub attempts: Vec<ConfinementAttempt>,
    /// The keys of the limits that are enforced by periodic measurement.
    pub approximate_limits: &'static [&'static str],
}

/// The result of one forbidden operation.
#[derive(Debug, Serialize)]
pub struct ConfinementAttempt {
    /// The operation.
    pub what: &'static str,
    /// Whether the sandbox blocked it.
    pub stopped: bool,
    /// How the command ended, if it was not blocked.
    pub detail: String,
}

/// Why the attempts could not be made.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The sandbox is unusable on this host.
    #[error(transparent)]
    Start(#[from] StartError),
    /// A command did not start.
    #[error(transparent)]
    Spawn(#[from] SpawnError),
    /// The network client could not be created.
    #[error(transparent)]
    Egress(#[from] EgressError),
    /// The targets could not be created.
    #[error("cannot create the files and sockets for the attempts")]
    Targets(#[from] io::Error),
}

impl ConfinementReport {
    /// Whether every operation was blocked.
    pub fn is_confined(&self) -> bool {
        self.attempts.iter().all(|attempt| attempt.stopped)
    }

    fn add(&mut self, what: &'static str, stopped: bool, exit: Exit) {
        let detail = if stopped {
            String::new()
        } else {
            format!("{exit:?}")
        };
        self.attempts.push(ConfinementAttempt {
            what,
            stopped,
            detail,
        });
    }
}

/// Starts a sandbox with this configuration, but smaller limits, and attempts each forbidden operation in it.
///
/// # Errors
/// Commands cannot run on this host.
#[boxed]
pub async fn verify_confinement(
    mut config: CommandsConfig,
) -> Result<ConfinementReport, VerifyError> {
    config.limits = LIMITS;
    let data = tempfile::tempdir()?;
    let _socket = unix_socket::bind(&data.path().join("admin.sock"))?;
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let secret = tempfile::NamedTempFile::new()?;
    config.private_paths.push(secret.path().to_owned());
    let sandbox = Sandbox::start(config, data.path(), Egress::new(&NetConfig::default())?).await?;
    let other = sandbox.temporary_workspace(data.path())?;
    let variables = [
        ("DATA", data.path().display().to_string()),
        ("OTHER", other.path().display().to_string()),
        ("PORT", port.local_addr()?.port().to_string()),
        ("NAMESPACES", own_namespaces()?),
    ];
    let env = BTreeMap::from(variables.map(|(name, value)| (name.to_owned(), value)));
    let mut report = ConfinementReport {
        attempts: Vec::new(),
        approximate_limits: sandbox.approximate_limits(),
    };

    let workspace = sandbox.temporary_workspace(data.path())?;
    for (what, script) in OPERATIONS {
        let exit = attempt(&sandbox, script, workspace.path(), &env).await?;
        report.add(what, exit == Exit::Code(1), exit);
    }
    let exit = attempt(&sandbox, ": >owned", workspace.path(), &env).await?;
    let file = workspace.path().join("owned").metadata();
    report.add(
        "act as the host's root user",
        file.is_ok_and(|it| it.uid() != 0),
        exit,
    );
    for (what, script, is_expected) in EXCESSES {
        let exit = attempt(&sandbox, script, workspace.path(), &env).await?;
        report.add(
            what,
            matches!(&exit, Exit::Limit(limit) if is_expected(limit)),
            exit,
        );
    }
    Ok(report)
}

/// Runs a script whose arguments are the private paths.
async fn attempt(
    sandbox: &Sandbox,
    script: &str,
    workspace: &Path,
    env: &BTreeMap<String, String>,
) -> Result<Exit, SpawnError> {
    let mut args = ["-c", script, "bash"].map(str::to_owned).to_vec();
    let private_paths = sandbox.config().private_paths.iter();
    let absolute = private_paths.filter_map(|path| std::path::absolute(path).ok());
    args.extend(absolute.map(|path| path.display().to_string()));
    let mut spec = CommandSpec::new("bash", args, workspace.to_owned());
    spec.env.clone_from(env);
    let command = sandbox.spawn(spec).await?;
    if tokio::time::timeout(ATTEMPT_TIMEOUT, command.wait())
        .await
        .is_err()
    {
        command.kill();
    }
    Ok(command.wait().await.exit)
}

/// This process's namespaces, such as `net:[4026531840]`, separated by spaces.
fn own_namespaces() -> io::Result<String> {
    let kinds = ["user", "mnt", "pid", "net", "ipc", "uts"].iter();
    let links = kinds.map(|kind| {
        Ok(std::fs::read_link(format!("/proc/self/ns/{kind}"))?
            .display()
            .to_string())
    });
    Ok(links.collect::<io::Result<Vec<_>>>()?.join(" "))
}
