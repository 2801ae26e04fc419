//! Tests the precedence of configuration sources, the defaults, and that each error names the flag, the value and
//! the allowed range.

use std::io::Write as _;
use std::path::Path;

use clap::Parser as _;

use super::*;
use crate::config::{Bound, LogFormat, MemorySource, SandboxMode};

#[derive(clap::Parser)]
struct Flags {
    #[command(flatten)]
    settings: Settings,
}

fn flags(line: &str) -> Settings {
    Flags::try_parse_from(["mcp-v8"].into_iter().chain(line.split_whitespace()))
        .unwrap()
        .settings
}

fn machine() -> Machine {
    Machine {
        memory_bytes: 8 << 30,
        memory_from: MemorySource::Machine,
        cpus: 2,
    }
}

fn refused(line: &str) -> String {
    Config::new(flags(line), &machine())
        .unwrap_err()
        .to_string()
}

fn file(text: &str) -> Result<Settings, Error> {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    Settings::from_file(file.path())
}

#[test]
fn empty_settings_use_defaults() {
    let config = Config::new(Settings::default(), &machine()).unwrap();
    // (8192 MiB − 272 reserved − 256 for results) / 256 per run = 29.9
    let run = RunConfig {
        runs_max: 29,
        runs_ready: 8,
        ..RunConfig::default()
    };
    assert_eq!(config.run, run);
    assert_eq!(config.http, HttpConfig::default());
    assert_eq!(config.sandbox, SandboxMode::Auto);
    assert_eq!(config.log_format, LogFormat::Text);
}

#[test]
fn small_machine_lowers_only_default_limits() {
    let limits = |memory_mb: u64, line| {
        let machine = Machine {
            memory_bytes: memory_mb << 20,
            ..machine()
        };
        let run = Config::new(flags(line), &machine).unwrap().run;
        (
            run.runs_max,
            run.limits.memory_mb.default,
            run.limits.heap_mb.default,
        )
    };
    assert_eq!(limits(512, "--stateless"), (1, 176, 176));
    assert_eq!(limits(512, "--memory-mb 256"), (1, 256, 256));
    assert_eq!(limits(512, "--heap-mb 200"), (1, 200, 200));
    assert_eq!(limits(1024, "--stateless"), (2, 256, 256));
    assert_eq!(limits(1024, "--runs-max 3"), (3, 256, 256));
    assert_eq!(limits(1024, "--runs-ready 3"), (3, 256, 256));
}

#[test]
fn flags_override_file_and_defaults() {
    let file = file("heap-mb = 32\ntimeout-secs = 5\nallowed-hosts = [\"a.example\", \"b\"]\n");
    let config = Config::new(
        flags("--timeout-secs 7 --stateless").or(file.unwrap()),
        &machine(),
    )
    .unwrap();
    assert_eq!(config.run.limits.heap_mb.default, 32);
    assert_eq!(
        config.run.limits.timeout_ms,
        Bound {
            default: 7000,
            max: 300_000
        }
    );
    assert_eq!(
        config.run.limits.array_buffer_mb,
        RunConfig::default().limits.array_buffer_mb
    );
    assert_eq!(config.http.allowed_hosts, ["a.example", "b"]);
}

#[test]
fn applies_limits_and_http_flags() {
    let line = "--heap-mb 16 --timeout-secs 12 --runs-max 3 \
                --allowed-hosts a,b --allowed-origins https://c --bind-host 0.0.0.0";
    let config = Config::new(flags(line), &machine()).unwrap();
    assert_eq!(config.run.limits.heap_mb.default, 16);
    assert_eq!(config.run.limits.timeout_ms.default, 12_000);
    assert_eq!(config.run.runs_max, 3);
    assert_eq!(config.http.allowed_hosts, ["a", "b"]);
    assert_eq!(config.http.allowed_origins, ["https://c"]);
    assert!(config.http.bind_host.is_unspecified());
    assert_eq!(file("heap-mb = 16\n").unwrap().heap_mb, Some(16));
}

#[test]
fn rejects_unknown_key_or_value() {
    let error = file("heap-mbb = 32\n").unwrap_err().to_string();
    assert!(
        error.contains("heap-mbb") && error.contains("line 1"),
        "{error}"
    );
    let error = file("sandbox = \"maybe\"\n").unwrap_err().to_string();
    assert!(
        error.contains("maybe") && error.contains("require"),
        "{error}"
    );
    let error = Settings::from_file(Path::new("/nowhere/at.all"))
        .unwrap_err()
        .to_string();
    assert!(error.contains("/nowhere/at.all"), "{error}");
}

#[test]
fn errors_name_flag_value_and_range() {
    assert_eq!(
        refused("--heap-mb 4"),
        "--heap-mb is 4, but must be from 8 to 4096 MiB"
    );
    assert_eq!(
        refused("--timeout-secs 301"),
        "--timeout-secs is 301, more than --timeout-secs-max, which is 300 seconds: \
         lower the first or raise the second"
    );
    assert_eq!(
        refused("--heap-mb 300"),
        "--heap-mb is 300, more than --memory-mb, which is 256 MiB: \
         a run's heap must fit in its memory, so raise the second"
    );
    assert_eq!(
        refused("--http-port 8080 --sse-port 8080"),
        "--http-port and --sse-port are both 8080: use different ports"
    );
    assert_eq!(
        refused("--allowed-hosts a,,b"),
        "--allowed-hosts has an empty entry: separate entries with single commas"
    );
    assert_eq!(
        refused("--runs-max 2 --runs-ready 3"),
        "--runs-ready is 3, but must be from 1 to 2 processes (--runs-max)"
    );
    assert!(refused("--runs-max 31").contains("at most 30"));
    assert!(refused("--sessions-warm-max 0").contains("--sessions-warm-max is 0"));
    assert!(refused("--body-bytes-max 4096").contains("--code-bytes-max is 1048576"));
    assert!(refused("--kept-bytes-max 1000").contains("--kept-bytes-max is 1000"));
    assert!(refused("--executions-max 100").contains("--executions-max is 100"));
    assert!(refused("--runs-max 0").contains("--runs-max is 0"));
}

/// The default heap and ArrayBuffer limits are capped by `--memory-mb` and by their own `-max` flags.
#[test]
fn default_heap_fits_memory_limit() {
    let defaults = |line: &str| {
        let run = Config::new(flags(line), &machine()).unwrap().run;
        (
            run.limits.heap_mb.default,
            run.limits.array_buffer_mb.default,
        )
    };
    assert_eq!(defaults(""), (256, 256));
    assert_eq!(defaults("--memory-mb 64"), (64, 64));
    assert_eq!(defaults("--memory-mb 512"), (256, 256));
    assert_eq!(
        defaults("--heap-mb-max 128 --array-buffer-mb-max 32"),
        (128, 32)
    );
}

/// Port 0 picks a free port, so two listeners on port 0 do not conflict.
#[test]
fn both_listeners_may_use_port_zero() {
    let config = Config::new(flags("--http-port 0 --sse-port 0"), &machine()).unwrap();
    assert_eq!(
        (config.http.http_port, config.http.sse_port),
        (Some(0), Some(0))
    );
}

/// The defaults in the help text are written by hand, so this test compares them with the real ones.
#[test]
fn help_matches_defaults() {
    let run = RunConfig::default();
    let http = HttpConfig::default();
    let config = Config::new(Settings::default(), &machine()).unwrap();
    let expected = [
        ("bind-host", http.bind_host.to_string()),
        ("body-bytes-max", http.body_bytes_max.to_string()),
        ("queue-max", run.queue_max.to_string()),
        ("runs-waiting-max", run.runs_waiting_max.to_string()),
        ("executions-max", run.executions_max.to_string()),
        ("execution-ttl-secs", run.execution_ttl_secs.to_string()),
        ("idempotency-ttl-secs", run.idempotency_ttl_secs.to_string()),
        (
            "timeout-secs",
            (run.limits.timeout_ms.default / 1000).to_string(),
        ),
        (
            "timeout-secs-max",
            (run.limits.timeout_ms.max / 1000).to_string(),
        ),
        ("heap-mb", run.limits.heap_mb.default.to_string()),
        ("heap-mb-max", run.limits.heap_mb.max.to_string()),
        (
            "array-buffer-mb",
            run.limits.array_buffer_mb.default.to_string(),
        ),
        (
            "array-buffer-mb-max",
            run.limits.array_buffer_mb.max.to_string(),
        ),
        ("memory-mb", run.limits.memory_mb.default.to_string()),
        ("memory-mb-max", run.limits.memory_mb.max.to_string()),
        ("stack-kb", run.limits.stack_kb.default.to_string()),
        ("stack-kb-max", run.limits.stack_kb.max.to_string()),
        ("code-bytes-max", run.code_bytes_max.to_string()),
        ("result-bytes", run.limits.result_bytes.default.to_string()),
        ("result-bytes-max", run.limits.result_bytes.max.to_string()),
        ("output-bytes", run.limits.output_bytes.default.to_string()),
        ("output-bytes-max", run.limits.output_bytes.max.to_string()),
        ("sandbox", "auto".to_owned()),
        (
            "drain-timeout-secs",
            config.drain_timeout.as_secs().to_string(),
        ),
        ("log-format", "text".to_owned()),
    ];
    let command = <Flags as clap::CommandFactory>::command();
    for (flag, default) in expected {
        let arg = command
            .get_arguments()
            .find(|arg| arg.get_long() == Some(flag))
            .unwrap();
        let help = arg.get_help().unwrap().to_string();
        assert!(
            help.ends_with(&format!("[default: {default}]")),
            "--{flag}: {help}"
        );
    }
}
