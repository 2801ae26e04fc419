//! What the engines of earlier releases lack, and the message that tells a caller so.
//!
//! A heap stays in the engine that it began in. Each capability is detected where it is needed, from what the worker
//! reports or omits.

/// The hint of an error that an old engine has caused before any code ran.
pub const NOTHING_RAN: &str = "nothing ran, and nothing was changed";

/// The usual remedy.
macro_rules! migrate {
    () => {
        "run `mcp-v8 session migrate SESSION` or `mcp-v8 template rebuild NAME`"
    };
    (or $alternative:literal) => {
        concat!($alternative, ", or ", migrate!())
    };
}

macro_rules! cause {
    ($lack:literal) => {
        concat!(
            "the session or template runs in an older engine, which ",
            $lack
        )
    };
}

macro_rules! capabilities {
    ($($(#[$since:meta])* $name:ident: $lack:literal, $remedy:expr;)*) => {
        /// Something that the current engine has, and an earlier one lacks.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum EngineCapability {
            $($(#[$since])* $name,)*
        }

        impl EngineCapability {
            /// The error, hint or warning for an engine without this capability.
            pub const fn missing(self) -> &'static str {
                match self {
                    $(Self::$name => concat!(cause!($lack), "; ", $remedy),)*
                }
            }
        }
    };
}

capabilities! {
    /// `import` and `export`.
    Modules: "has no modules", migrate!();
    /// The globals of Node.js and of the web platform.
    Globals: "lacks this global", migrate!();
    /// The file system. Code that has damaged `node:fs` looks the same.
    Files: "has no files (or its code has replaced globals that `node:fs` needs)", migrate!();
    /// A request that moves a file.
    FileMoves: "lets only code move a file", migrate!(or "call `fs.renameSync` in the session");
    /// Calls to the tools of MCP servers.
    Tools: "cannot call tools", migrate!();
    /// Shell commands. Code that has damaged the built-in modules looks the same.
    Commands: "has no commands (or its code has replaced globals that they need)", migrate!();
    /// The options of a `bash` run.
    ScriptOptions: "does not support `stdin`, `env`, `cwd` and `separate_output`", migrate!();
    /// A `/tmp` and a home directory that outlast a command.
    PersistentTmp: "cannot store files in /tmp and the home directory", migrate!(or "write to /workspace");
    /// Processes that outlive their command.
    KeptProcesses: "does not support `keep_processes`", migrate!(or "use a new session");
    /// The disposal of a top-level `using` declaration.
    TopLevelUsing: "does not dispose of a `using` declaration at the top level",
        migrate!(or "put any such declaration in a block");
    /// Python.
    Python: "has no Python", migrate!(or "use a new session");
    /// The Python glue of 0.6.0 or later. Neither an upgrade nor a replay replaces a heap's glue.
    PythonFixes: "has the Python of mcp-v8 0.5.0 or earlier: it can use the wrong file in large trees, return wrong \
        NumPy integers, and crash in concurrent tasks",
        "start a new Python session, and copy the files with `mcp-v8 session cp OLD: NEW:`. If you have your own \
        template, create it again first";
    /// The Python glue of 0.8.0 or later, whose SQLAlchemy sends the types of parameters.
    TypedSqlParameters: "has the Python of mcp-v8 0.7.0 or earlier: `read_sql` and SQLAlchemy send parameters to \
        PostgreSQL without their types, so a statement can select, change or delete the wrong rows",
        "start a new Python session for such work, and copy the files with `mcp-v8 session cp OLD: NEW:`. If you have \
        your own template, create it again first";
    /// Telling the clean-up of a cancelled task from its other code.
    CancellationCleanup: "allows a cancelled task no side effects, even in its clean-up",
        "clean up yourself, and use a new or migrated session for later tasks";
}

/// The error for a template whose engine cannot hold an agent's copy of a project.
pub fn missing_projects(template: &str) -> String {
    let cause = cause!("cannot work on a project");
    format!(
        "{cause}; run `mcp-v8 template rebuild {template}`, or start the agent with an empty `template`"
    )
}
