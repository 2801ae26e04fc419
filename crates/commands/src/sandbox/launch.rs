//! Builds bubblewrap's command line for one command, and starts it. Everything here blocks.

use std::ffi::{CStr, CString, OsStr};
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;

use common::config::CommandLimits;
use rustix::fs::{MemfdFlags, fchown, memfd_create};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{Gid, Resource, Uid};
use supervisor::namespaces::{self, Plan, Started};

use super::cgroup::Cgroup;
use super::error::{SpawnError, TOO_LONG};
use super::etc::tool_settings;
use super::layout::generated_files;
use super::mount_guard::{MountGuard, View};
use super::package_managers::{DOWNLOADS, NAMED_WORKSPACE_PARENT};
use super::temporary::{self, MountPoints};
use super::types::{CommandSpec, ExtraMount, WORKSPACE};
use super::{BUBBLEWRAP_PROCESSES, Shared};

/// Where the command's directories are staged for bubblewrap. Every system has this directory, and commands never see
/// the host's contents of it, so covering it hides nothing.
pub(super) const STAGE: &CStr = c"/sys";
/// The tmpfs holds one file for this many bytes of its size. Empty files use kernel memory but no space.
const TMP_BYTES_PER_FILE: u64 = 4096;
const OPEN_FILES_MAX: u64 = 8192;
/// Commands yield the CPU to the node, whose heartbeats must not be late.
const NICE: i32 = 10;
/// Bubblewrap accepts 9,000 arguments, and a variable needs three.
const ARGUMENTS_MAX: usize = 8000;
/// The kernel's limit on one argument or variable.
const STRING_BYTES_MAX: usize = 128 << 10;

/// The options that confine the command. The network namespace already exists.
const CONFINEMENT: &[&str] = &[
    "--unshare-user",
    "--unshare-pid",
    "--unshare-ipc",
    "--unshare-uts",
    "--unshare-cgroup-try",
    "--hostname",
    "sandbox",
    "--cap-drop",
    "ALL",
    "--new-session",
    "--die-with-parent",
];

/// A sandbox in which bubblewrap is about to execute the command.
pub(super) struct Launched {
    pub started: Started,
    pub streams: Streams,
    /// Bubblewrap's JSON status lines.
    pub status: File,
    pub mount_points: MountPoints,
    pub guard: MountGuard,
}

/// The node's ends of the command's standard streams.
pub(super) struct Streams {
    pub stdin: OwnedFd,
    pub stdout: OwnedFd,
    pub stderr: OwnedFd,
    pub report: Option<OwnedFd>,
}

/// The standard input and output of a kept sandbox's first process.
pub(super) struct InitStreams {
    pub requests: OwnedFd,
    /// The process's own program, which therefore needs no mount.
    pub executable: OwnedFd,
}

impl InitStreams {
    pub const PROGRAM: &str = "/proc/self/fd/1";
}

/// Starts bubblewrap. The calling thread must outlive it.
pub(super) fn launch(
    shared: &Shared,
    spec: &CommandSpec,
    init: Option<InitStreams>,
    cgroup: Option<&Cgroup>,
) -> Result<Launched, SpawnError> {
    validate(spec)?;
    let mut builder = Builder::default();
    let (streams, mut ends) =
        streams(shared.host_ids, spec.has_report_pipe).map_err(SpawnError::setup)?;
    if let Some(init) = init {
        ends[0] = init.requests;
        ends[1] = init.executable;
        builder.add(["--as-pid-1"]);
    }
    builder.descriptors = ends;
    let (options_reader, options_writer) = pipe().map_err(SpawnError::setup)?;
    let options_descriptor = builder.pass(options_reader);
    let (status, mount_points) = builder
        .add_options(shared, spec)
        .map_err(SpawnError::setup)?;

    let views = std::mem::take(&mut builder.views);
    let (hidden, switches_user) = (&spec.hidden_directories, shared.host_ids.is_some());
    let guard = MountGuard::new(&shared.guarded_mounts, views, hidden, switches_user);
    let mut guard = guard.map_err(SpawnError::setup)?;
    let (covers, coverable) = guard.plan().map_err(SpawnError::setup)?;
    for (path, contents) in guard.git_files() {
        let file = memory_file(contents.as_bytes()).map_err(SpawnError::setup)?;
        let descriptor = builder.pass(file);
        builder.add(["--perms", "0644", "--file", &descriptor, path]);
    }
    // The first two have no size limit. In `/proc`, the command could lower its OOM score.
    for directory in ["/", "/dev", "/proc"] {
        builder.add(["--remount-ro", directory]);
    }

    let mut argv = vec![c_string(&shared.bubblewrap)?];
    let rest = [
        "--args",
        options_descriptor.as_str(),
        "--",
        spec.program.as_str(),
    ];
    let arguments = spec.args.iter().map(String::as_str);
    for argument in CONFINEMENT.iter().copied().chain(rest).chain(arguments) {
        argv.push(c_string(argument)?);
    }
    let limits = &shared.config.limits;
    let files = limits.tmp_bytes / TMP_BYTES_PER_FILE;
    let scratch_options = format!("size={},nr_inodes={files},mode=755", limits.tmp_bytes);
    let descriptors: Vec<_> = builder.descriptors.iter().map(|it| it.as_fd()).collect();
    let started = namespaces::start(&Plan {
        argv: &argv,
        descriptors: &descriptors,
        host_ids: shared.host_ids,
        scratch: STAGE,
        scratch_options: &c_string(scratch_options)?,
        directories: &builder.directories,
        binds: &builder.binds,
        covers: &covers,
        coverable: &coverable,
        listen_addresses: &shared.listen_addresses(),
        rlimits: &rlimits(limits),
        nice: NICE,
    })?;
    drop(builder.descriptors);

    // Bubblewrap waits for its options, so these settings are in place before it starts another process.
    let pid = started.init.pid();
    let oom_score = format!("/proc/{}/oom_score_adj", pid.as_raw_nonzero());
    std::fs::write(oom_score, "1000").map_err(SpawnError::setup)?;
    if let Some(cgroup) = cgroup {
        cgroup.add(pid).map_err(SpawnError::setup)?;
    }
    let confirmed = guard.confirm(&started.init, &started.scratch);
    confirmed.map_err(SpawnError::setup)?;
    match File::from(options_writer).write_all(&builder.options) {
        // If bubblewrap has exited, its error message explains why.
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(SpawnError::setup(error)),
        _ => Ok(Launched {
            started,
            streams,
            status,
            mount_points,
            guard,
        }),
    }
}

/// The kernel's limit. Bubblewrap would quote a longer path in its error, and block on a pipe that nobody reads yet.
const PATH_BYTES_MAX: usize = 4095;

/// NUL separates bubblewrap's options, so a value that contained one could add options.
pub(super) fn validate(spec: &CommandSpec) -> Result<(), SpawnError> {
    let guests = spec.extra_mounts.iter().map(|mount| &mount.guest);
    let variables = spec.env.iter().flat_map(|(name, value)| [name, value]);
    let texts = || [&spec.program, &spec.cwd].into_iter().chain(&spec.args);
    let is_too_long =
        |(name, value): (&String, &String)| name.len() + value.len() + 2 > STRING_BYTES_MAX;
    let reason = if texts()
        .chain(variables)
        .chain(guests)
        .chain(&spec.hidden_directories)
        .chain(&spec.workspace_links)
        .chain(&spec.project_name)
        .any(|text| text.contains('\0'))
    {
        NUL
    } else if spec
        .env
        .keys()
        .any(|name| name.is_empty() || name.contains('='))
    {
        "the name of an environment variable is empty or contains `=`"
    } else if !spec.cwd.starts_with('/') {
        "its working directory is not an absolute path"
    } else if spec.cwd.len().max(spec.program.len()) > PATH_BYTES_MAX {
        "the path of its program or working directory is longer than 4,095 bytes"
    } else if spec.args.len() + 3 * spec.env.len() > ARGUMENTS_MAX
        || spec.env.iter().any(is_too_long)
    {
        TOO_LONG
    } else {
        return Ok(());
    };
    Err(SpawnError::Invalid { reason })
}

const NUL: &str = "an argument, a path or an environment variable contains a NUL character";

/// The kernel's limits are slightly above the configured ones, so that the watchdog sees the excess and can name it.
fn rlimits(limits: &CommandLimits) -> Vec<(Resource, u64)> {
    vec![
        (Resource::Nproc, limits.processes + BUBBLEWRAP_PROCESSES + 1),
        (Resource::Fsize, limits.disk_bytes + (1 << 20)),
        (Resource::Nofile, OPEN_FILES_MAX),
        (Resource::Core, 0),
    ]
}

/// Collects bubblewrap's options, and the descriptors and staged directories that they refer to.
#[derive(Default)]
struct Builder {
    /// Options, each terminated by NUL.
    options: Vec<u8>,
    descriptors: Vec<OwnedFd>,
    directories: Vec<CString>,
    binds: Vec<(CString, CString)>,
    views: Vec<View>,
}

impl Builder {
    /// Returns the pipe on which bubblewrap reports its status, and the paths that it will create.
    fn add_options(
        &mut self,
        shared: &Shared,
        spec: &CommandSpec,
    ) -> io::Result<(File, MountPoints)> {
        let (status, status_writer) = pipe()?;
        let descriptor = self.pass(status_writer);
        self.add(["--json-status-fd", &descriptor]);
        // The seccomp filters deny new namespaces too, so an older bubblewrap can do without this.
        if !shared.lacks_disable_userns {
            self.add(["--disable-userns"]);
        }
        for filter in &shared.seccomp_filters {
            let descriptor = self.pass(memory_file(filter)?);
            self.add(["--add-seccomp-fd", &descriptor]);
        }
        self.add(["--proc", "/proc", "--dev", "/dev"]);
        let persistent_root = spec
            .persistent_root
            .as_ref()
            .map(std::fs::canonicalize)
            .transpose()?;
        for (guest, name) in temporary::DIRECTORIES {
            match &persistent_root {
                Some(root) => self.add_mount(&ExtraMount {
                    host: root.join(name),
                    guest: guest.to_owned(),
                    is_writable: true,
                })?,
                None => self.add_empty_directory(guest)?,
            }
        }
        self.add_empty_directory("/dev/shm")?;
        for (path, contents) in generated_files(&shared.tcp_ports)
            .into_iter()
            .chain(tool_settings(&shared.config))
        {
            let descriptor = self.pass(memory_file(contents.as_bytes())?);
            self.add(["--perms", "0644", "--file", &descriptor, path]);
        }
        self.add_package_manager_paths(shared, spec)?;
        self.add(&shared.layout.options);
        for mount in &shared.layout.staged {
            self.add_mount(mount)?;
        }
        let workspace = ExtraMount {
            host: spec.workspace.canonicalize()?,
            guest: WORKSPACE.to_owned(),
            is_writable: true,
        };
        for mount in [&workspace].into_iter().chain(&shared.layout.mounts) {
            self.add_mount(mount)?;
        }
        for directory in &spec.hidden_directories {
            self.add(["--tmpfs", directory.as_str()]);
        }
        for mount in &spec.extra_mounts {
            self.add_mount(mount)?;
        }
        for directory in &spec.hidden_directories {
            self.add(["--remount-ro", directory.as_str()]);
        }
        for link in &spec.workspace_links {
            self.add(["--symlink", WORKSPACE, link.as_str()]);
        }
        let mount_points = MountPoints::check(&self.options, persistent_root.as_deref())?;
        // Bubblewrap itself has an empty environment: `LD_PRELOAD` would run code before the confinement.
        let environment = shared
            .package_managers
            .environment(&shared.environment(), spec);
        for (name, value) in environment.iter().chain(&spec.env) {
            self.add(["--setenv", name, value]);
        }
        self.add(["--chdir", &spec.cwd]);
        Ok((status.into(), mount_points))
    }

    fn add_package_manager_paths(&mut self, shared: &Shared, spec: &CommandSpec) -> io::Result<()> {
        for (path, script) in &shared.package_managers.wrappers {
            let descriptor = self.pass(memory_file(script.as_bytes())?);
            self.add(["--perms", "0755", "--file", &descriptor, path]);
        }
        if let Some(name) = &spec.project_name
            && !shared.package_managers.wrappers.is_empty()
        {
            self.add_mount(&ExtraMount {
                host: spec.workspace.canonicalize()?,
                guest: format!("{NAMED_WORKSPACE_PARENT}/{name}"),
                is_writable: true,
            })?;
        }
        match &spec.downloads {
            Some(downloads) => self.add_mount(&ExtraMount {
                host: downloads.canonicalize()?,
                guest: DOWNLOADS.to_owned(),
                is_writable: true,
            }),
            None => self.add_empty_directory(DOWNLOADS),
        }
    }

    /// Adds a writable directory on the sized tmpfs.
    fn add_empty_directory(&mut self, guest: &str) -> io::Result<()> {
        let staged = self.stage()?;
        self.add(["--bind", &staged, guest]);
        Ok(())
    }

    fn add_mount(&mut self, mount: &ExtraMount) -> io::Result<()> {
        let staged = self.stage()?;
        let host = std::path::absolute(&mount.host)?;
        let host = CString::new(host.as_os_str().as_bytes())?;
        self.binds.push((host, CString::new(staged.as_str())?));
        let option = if mount.is_writable {
            "--bind"
        } else {
            "--ro-bind"
        };
        self.add([option, &staged, &mount.guest]);
        self.views.push(View {
            mount: mount.clone(),
            staged: staged.into(),
        });
        Ok(())
    }

    fn add(&mut self, options: impl IntoIterator<Item = impl AsRef<OsStr>>) {
        for option in options {
            self.options.extend_from_slice(option.as_ref().as_bytes());
            self.options.push(0);
        }
    }

    /// Passes a descriptor to bubblewrap, and returns its number there.
    fn pass(&mut self, descriptor: OwnedFd) -> String {
        self.descriptors.push(descriptor);
        (self.descriptors.len() - 1).to_string()
    }

    /// Adds a directory to the tmpfs, and returns its path.
    fn stage(&mut self) -> io::Result<String> {
        let path = format!("{}/{}", STAGE.to_string_lossy(), self.directories.len());
        self.directories.push(CString::new(path.as_str())?);
        Ok(path)
    }
}

/// Creates the pipes of a command. Also returns its ends of them, in the order of their descriptors.
pub(super) fn streams(
    host_ids: Option<(u32, u32)>,
    has_report_pipe: bool,
) -> io::Result<(Streams, Vec<OwnedFd>)> {
    let ((input, stdin), (stdout, output), (stderr, errors)) = (pipe()?, pipe()?, pipe()?);
    let (report, report_writer) = has_report_pipe.then(pipe).transpose()?.unzip();
    let ends: Vec<_> = [input, output, errors]
        .into_iter()
        .chain(report_writer)
        .collect();
    if let Some((user, group)) = host_ids {
        for end in &ends {
            // Opening `/dev/stdout` checks the pipe's owner.
            fchown(end, Some(Uid::from_raw(user)), Some(Gid::from_raw(group)))?;
        }
    }
    let streams = Streams {
        stdin,
        stdout,
        stderr,
        report,
    };
    Ok((streams, ends))
}

fn pipe() -> io::Result<(OwnedFd, OwnedFd)> {
    Ok(pipe_with(PipeFlags::CLOEXEC)?)
}

pub(super) fn memory_file(contents: &[u8]) -> io::Result<OwnedFd> {
    let file = File::from(memfd_create("bubblewrap", MemfdFlags::CLOEXEC)?);
    file.write_all_at(contents, 0)?;
    Ok(file.into())
}

fn c_string(text: impl AsRef<OsStr>) -> Result<CString, SpawnError> {
    CString::new(text.as_ref().as_bytes()).map_err(|_| SpawnError::Invalid { reason: NUL })
}

/// Whether bubblewrap, which has exited, executed the command. It reports an exit code only in that case.
pub(super) fn was_executed(status: &File) -> bool {
    let reports = read_available(status);
    let mut reports = serde_json::Deserializer::from_str(&reports).into_iter::<serde_json::Value>();
    reports.any(|report| report.is_ok_and(|report| report.get("exit-code").is_some()))
}

/// Explains why bubblewrap did not execute the command. Its message is the only source of the cause.
pub(super) fn failure(spec: &CommandSpec, stderr: OwnedFd) -> SpawnError {
    let message = read_available(&stderr.into());
    let message = message.trim();
    let program = spec.program.clone();
    if message.starts_with("bwrap: Can't chdir") {
        let cwd = spec.cwd.clone();
        SpawnError::NoWorkingDirectory { cwd }
    } else if message.is_empty() {
        SpawnError::setup("bubblewrap exited without a message")
    } else if !message.starts_with("bwrap: execvp") {
        SpawnError::setup(message)
    } else if message.ends_with("No such file or directory") {
        SpawnError::NotFound { program }
    } else if message.ends_with("Argument list too long") {
        SpawnError::Invalid { reason: TOO_LONG }
    } else {
        SpawnError::NotExecutable { program }
    }
}

/// Reads what a pipe contains now. Waiting for its end could block on a copy that another child has not yet closed.
fn read_available(pipe: &File) -> String {
    let length = rustix::io::ioctl_fionread(pipe).unwrap_or(0);
    let mut bytes = Vec::new();
    // After an error, the part that was read is still the best explanation.
    let _ = pipe.take(length).read_to_end(&mut bytes);
    String::from_utf8_lossy(&bytes).into_owned()
}
