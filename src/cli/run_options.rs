//! The flags for [`RunOptions`], which every command that runs code accepts.

use clap::{Args, Command, Id};
use common::config::{LimitOverrides, RunOptions};

macro_rules! define {
    (
        { {} $($option:ident [$($type:tt)*] { json $json:tt query $query:tt flag { $($flag:tt)* } mcp $take:ident })* }
        $($limits:tt)*
    ) => {
        /// The limits and restrictions of code.
        #[derive(Debug, Args)]
        pub struct RunOptionArgs {
            $($($flag)* $option: Option<$($type)*>,)*
            #[command(flatten)]
            limits: LimitArgs,
        }

        impl RunOptionArgs {
            fn as_parsed(&self) -> RunOptions {
                RunOptions { limits: self.limits.overrides(), $($option: self.$option.clone(),)* }
            }
        }
    };
}
common::run_options! { define! {} }

impl RunOptionArgs {
    /// The options that were set on the command line.
    pub fn to_options(&self) -> RunOptions {
        let mut options = self.as_parsed();
        // `--allow-tools ''` is an empty list, which clap parses as one empty entry.
        for list in options.allow_net.iter_mut().chain(&mut options.allow_tools) {
            list.retain(|entry| !entry.is_empty());
        }
        options
    }

    /// The ids of all these flags, for an argument that conflicts with them.
    pub fn ids() -> Vec<Id> {
        let command = Self::augment_args(Command::new("options"));
        command
            .get_arguments()
            .map(|flag| flag.get_id().clone())
            .collect()
    }
}

/// The execution timeout, in seconds or milliseconds.
#[derive(Clone, Copy, Debug, Args)]
struct TimeoutArgs {
    /// Maximum wall-clock time, in seconds
    #[arg(long, value_name = "SECONDS", help_heading = "Limits")]
    timeout_secs: Option<u64>,
    /// Maximum wall-clock time, in milliseconds
    #[arg(
        long,
        value_name = "MS",
        help_heading = "Limits",
        conflicts_with = "timeout_secs"
    )]
    timeout_ms: Option<u64>,
}

impl TimeoutArgs {
    /// The timeout in milliseconds, if either flag was given.
    fn ms(self) -> Option<u64> {
        let secs = self.timeout_secs;
        self.timeout_ms
            .or(secs.map(|seconds| seconds.saturating_mul(1000)))
    }
}

/// Limits for a single execution.
#[derive(Debug, Args)]
struct LimitArgs {
    #[command(flatten)]
    timeout: TimeoutArgs,
    /// Maximum JavaScript heap size, in MiB
    #[arg(long, value_name = "MIB", help_heading = "Limits")]
    heap_mb: Option<u64>,
    /// Maximum total size of ArrayBuffers, in MiB
    #[arg(long, value_name = "MIB", help_heading = "Limits")]
    array_buffer_mb: Option<u64>,
    /// Maximum process memory, excluding shared memory, in MiB
    #[arg(long, value_name = "MIB", help_heading = "Limits")]
    memory_mb: Option<u64>,
    /// Maximum JavaScript stack size, in KiB
    #[arg(long, value_name = "KIB", help_heading = "Limits")]
    stack_kb: Option<u64>,
    /// Maximum result size, in bytes
    #[arg(long, value_name = "BYTES", help_heading = "Limits")]
    result_bytes: Option<u64>,
    /// Maximum console output to retain, in bytes
    #[arg(long, value_name = "BYTES", help_heading = "Limits")]
    output_bytes: Option<u64>,
}

impl LimitArgs {
    /// The limits that were set on the command line.
    fn overrides(&self) -> LimitOverrides {
        LimitOverrides {
            timeout_ms: self.timeout.ms(),
            heap_mb: self.heap_mb,
            array_buffer_mb: self.array_buffer_mb,
            memory_mb: self.memory_mb,
            stack_kb: self.stack_kb,
            result_bytes: self.result_bytes,
            output_bytes: self.output_bytes,
        }
    }
}
