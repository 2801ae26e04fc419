//! Builds a validated [`Config`] from merged [`Settings`].

use std::sync::Arc;
use std::time::Duration;

use base::tls::HttpTlsFiles;

use super::limits::capacity::{Capacity, CapacityInputs};
use super::range::{Range, number};
use super::{
    AccessConfig, BackupConfig, BlobsConfig, ClusterConfig, Config, Error, HttpConfig, Machine,
    McpConfig, NetConfig, PackagesConfig, PerLimit, RunConfig, SessionsConfig, Settings,
    StateConfig, TasksConfig, TracesConfig,
};

impl Config {
    /// Applies the defaults and validates all settings.
    pub fn new(mut settings: Settings, machine: &Machine) -> Result<Self, Error> {
        let memory = settings.memory.unwrap_or_default();
        let machine = &machine.clone().with_setting(memory);
        super::templates::allow_preloaded(&mut settings)?;
        let http = http(&settings)?;
        let run = run(&settings, machine)?;
        let body_bytes_max = number(http.body_bytes_max);
        if run.code_bytes_max > body_bytes_max {
            return Err(Error::Over {
                flag: "code-bytes-max",
                value: run.code_bytes_max,
                other: "body-bytes-max",
                bound: body_bytes_max,
                unit: "bytes",
                advice: "code is sent in the request body, so lower the first or raise the second",
            });
        }
        let access = AccessConfig::new(&settings)?;
        let tools = super::ToolsConfig::new(&settings)?;
        for (name, secret) in settings.secrets.iter_mut().flatten() {
            secret.is_for_mcp_server = tools.uses_secret(name);
        }
        let net = NetConfig::new(&settings)?;
        let drain = Range("drain-timeout-secs", 0, DAY, "seconds")
            .check(settings.drain_timeout_secs.unwrap_or(25))?;
        let delay = Range("stop-delay-secs", 0, 3600, "seconds")
            .check(settings.stop_delay_secs.unwrap_or(0))?;
        let mut config = Self {
            client_access: Arc::default(),
            commands: super::CommandsConfig::new(
                &settings,
                &run.workspace,
                &net.secrets,
                super::capacity::safe_run_memory_mb(machine, run.kept_bytes_max),
            )?,
            tasks: TasksConfig::new(&settings, run.runs_max)?,
            agents: super::AgentsConfig::new(&settings)?,
            sessions: SessionsConfig::new(&settings, machine)?,
            run,
            blobs: BlobsConfig::new(&settings)?,
            backup: BackupConfig::new(&settings)?,
            state: StateConfig::new(&settings)?,
            cluster: ClusterConfig::new(&settings)?,
            placement: settings.placement.unwrap_or_default(),
            scrub: settings.scrub.unwrap_or_default(),
            open_webui: settings.open_webui.unwrap_or_default(),
            dify: settings.dify.unwrap_or_default(),
            http,
            mcp: McpConfig::new(&settings)?,
            models: super::ModelsConfig::new(&settings),
            tools,
            net,
            packages: PackagesConfig::new(&settings)?,
            access,
            engine_file: settings.engine_file.clone(),
            sandbox: settings.sandbox.unwrap_or_default(),
            stop_delay: Duration::from_secs(delay),
            drain_timeout: Duration::from_secs(drain),
            log_format: settings.log_format.unwrap_or_default(),
            traces: TracesConfig::new(&settings)?,
        };
        config.check_exposure()?;
        config.client_access = Arc::new(super::ClientAccess::new(&settings, &config));
        Ok(config)
    }
}

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const DAY: u64 = 86_400;
/// Maximum payload of one worker frame: the frame size limit minus space for the frame's other fields.
pub(super) const FRAME_PART_MAX: u64 = 64 * MIB;

fn http(settings: &Settings) -> Result<HttpConfig, Error> {
    let builtin = HttpConfig::default();
    if let (Some(port @ 1..), Some(sse_port)) = (settings.http_port, settings.sse_port)
        && port == sse_port
    {
        return Err(Error::SamePort { port });
    }
    let body_bytes_max = Range("body-bytes-max", KIB, 2 * FRAME_PART_MAX, "bytes").check(
        settings
            .body_bytes_max
            .unwrap_or(number(builtin.body_bytes_max)),
    )?;
    let mut allowed_hosts = names("allowed-hosts", settings.allowed_hosts.as_deref())?;
    let public_url = super::auth::access::public_url(settings)?;
    allowed_hosts.extend(public_url.and_then(|url| url.host_str().map(str::to_owned)));
    Ok(HttpConfig {
        bind_host: settings.bind_host.unwrap_or(builtin.bind_host),
        http_port: settings.http_port,
        sse_port: settings.sse_port,
        tls: tls_files(settings)?,
        allowed_hosts,
        allowed_origins: names("allowed-origins", settings.allowed_origins.as_deref())?,
        body_bytes_max: usize::try_from(body_bytes_max)
            .expect("the range check ensures that it fits"),
        serves_console: !settings.no_ui.unwrap_or(false),
    })
}

fn tls_files(settings: &Settings) -> Result<Option<HttpTlsFiles>, Error> {
    match (settings.tls_cert.clone(), settings.tls_key.clone()) {
        (Some(cert), Some(key)) => Ok(Some(HttpTlsFiles { cert, key })),
        (Some(_), None) => Err(Error::Needs {
            flag: "tls-cert",
            other: "tls-key",
        }),
        (None, Some(_)) => Err(Error::Needs {
            flag: "tls-key",
            other: "tls-cert",
        }),
        (None, None) => Ok(None),
    }
}

pub(super) fn names(flag: &'static str, names: Option<&[String]>) -> Result<Vec<String>, Error> {
    let names: Vec<String> = names
        .unwrap_or_default()
        .iter()
        .map(|name| name.trim().to_owned())
        .collect();
    if names.iter().any(String::is_empty) {
        Err(Error::EmptyEntry { flag })
    } else {
        Ok(names)
    }
}

fn run(settings: &Settings, machine: &Machine) -> Result<RunConfig, Error> {
    let builtin = RunConfig::default();
    let mut limits = PerLimit::of(settings)?;
    // A result is stored twice: as JSON and as text.
    let kept_bytes_min = 2 * limits.result_bytes.max + limits.output_bytes.max;
    if let Some(bytes) = settings.kept_bytes_max {
        Range(
            "kept-bytes-max",
            kept_bytes_min,
            1 << 40,
            "bytes (the minimum follows from the result and output limits)",
        )
        .check(bytes)?;
    }
    if let Some(runs) = settings.runs_max {
        Range("runs-max", 1, 65_536, "executions").check(number(runs))?;
    }
    let capacity = Capacity::derive(
        machine,
        CapacityInputs {
            runs_max: settings.runs_max,
            runs_ready: settings.runs_ready,
            kept_bytes_max: settings.kept_bytes_max,
            kept_bytes_min,
            memory_mb: limits.memory_mb.default,
        },
    )?;
    if settings.memory_mb.is_none() {
        let explicit_mb = settings.heap_mb.max(settings.array_buffer_mb).unwrap_or(0);
        let memory_mb_max = capacity.default_memory_mb_max(machine).max(explicit_mb);
        for limit in [
            &mut limits.memory_mb,
            &mut limits.heap_mb,
            &mut limits.array_buffer_mb,
        ] {
            limit.default = limit.default.min(memory_mb_max);
        }
    }
    let Capacity {
        runs_max,
        runs_ready,
        kept_bytes_max,
    } = capacity;
    Range("runs-ready", 1, number(runs_max), "processes (--runs-max)").check(number(runs_ready))?;
    let queue_max = settings.queue_max.unwrap_or(builtin.queue_max);
    Range("queue-max", 0, 1 << 20, "executions").check(number(queue_max))?;
    let runs_waiting_max = settings
        .runs_waiting_max
        .unwrap_or(builtin.runs_waiting_max);
    Range("runs-waiting-max", 0, 100_000, "executions").check(number(runs_waiting_max))?;
    // Every running or queued execution needs a record, or one could be evicted before it finishes.
    let executions_min = runs_max + queue_max + 1;
    let executions_max = settings
        .executions_max
        .unwrap_or(builtin.executions_max.max(executions_min));
    Range(
        "executions-max",
        number(executions_min),
        10_000_000,
        "executions",
    )
    .check(number(executions_max))?;
    Ok(RunConfig {
        python: super::PythonConfig::new(settings)?,
        // The remaining third is for the template, and for the run's delta until it is stored.
        python_memory_mb: builtin
            .python_memory_mb
            .min(capacity.default_memory_mb_max(machine) / 3 * 2),
        memory: settings.memory.unwrap_or_default(),
        workspace: super::WorkspaceConfig::new(settings)?,
        runs_max,
        runs_ready,
        queue_max,
        runs_waiting_max,
        code_bytes_max: Range("code-bytes-max", 1, FRAME_PART_MAX, "bytes")
            .check(settings.code_bytes_max.unwrap_or(builtin.code_bytes_max))?,
        limits,
        programs: super::ProgramsConfig::new(settings)?,
        executions_max,
        execution_ttl_secs: Range("execution-ttl-secs", 1, 30 * DAY, "seconds").check(
            settings
                .execution_ttl_secs
                .unwrap_or(builtin.execution_ttl_secs),
        )?,
        kept_bytes_max,
        idempotency_ttl_secs: Range("idempotency-ttl-secs", 1, 30 * DAY, "seconds").check(
            settings
                .idempotency_ttl_secs
                .unwrap_or(builtin.idempotency_ttl_secs),
        )?,
    })
}

#[cfg(test)]
#[path = "load_test.rs"]
mod tests;
