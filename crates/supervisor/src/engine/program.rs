//! The worker executable, held in a sealed in-memory file.

use std::fs::File;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::{fs, io};

use process_image::program::Launcher;
use rustix::fs::MemfdFlags;

use super::node_binary;
use super::sealed_file::{seal, sealable_file};

/// Higher than every descriptor number that a worker uses.
const DESCRIPTOR_MIN: i32 = 64;

/// A worker executable in a sealed file.
pub struct Program {
    file: OwnedFd,
    /// Set if `file` is only a [`Launcher`].
    embedded: Option<EmbeddedProgram>,
}

/// A worker executable inside the node's own, which the kernel protects from writes while the node runs.
struct EmbeddedProgram {
    node_binary: File,
    bytes: &'static [u8],
}

impl Program {
    /// Creates an executable from these bytes.
    pub fn load(bytes: &[u8]) -> io::Result<Self> {
        Self::create(None, |file| file.write_all_at(bytes, 0))
    }

    /// Like [`Self::load`], but avoids the copy if workers can map the bytes from the node's executable.
    pub fn load_embedded(bytes: &'static [u8]) -> io::Result<Self> {
        let Some((node_binary, offset)) = node_binary::locate(bytes) else {
            return Self::load(bytes);
        };
        let Some(launcher) = Launcher::plan(bytes, offset) else {
            return Self::load(bytes);
        };
        Self::create(Some(EmbeddedProgram { node_binary, bytes }), |file| {
            for range in launcher.copied {
                file.write_all_at(&bytes[range.clone()], range.start as u64)?;
            }
            file.write_all_at(&launcher.table, launcher.table_offset as u64)
        })
    }

    fn create(
        embedded: Option<EmbeddedProgram>,
        write: impl FnOnce(&File) -> io::Result<()>,
    ) -> io::Result<Self> {
        // Kernels that can forbid executable anonymous files require the `EXEC` flag. Older kernels reject it.
        let file = sealable_file("mcp-v8-worker", MemfdFlags::EXEC)
            .or_else(|_| sealable_file("mcp-v8-worker", MemfdFlags::empty()))?;
        write(&file)?;
        seal(&file)?;
        // Between fork and exec, the low descriptor numbers are overwritten with the worker's sockets.
        let file = rustix::io::fcntl_dupfd_cloexec(&file, DESCRIPTOR_MIN)?;
        Ok(Self { file, embedded })
    }

    /// Returns a command that starts the worker, with its standard streams set.
    pub fn command(&self) -> io::Result<Command> {
        let input = match &self.embedded {
            Some(embedded) => embedded.node_binary.try_clone()?.into(),
            None => Stdio::null(),
        };
        let mut command = Command::new(self.path());
        command
            .stdin(input)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        Ok(command)
    }

    /// A path through which this process and its forks can execute the file. A launcher needs [`Self::command`].
    pub fn path(&self) -> PathBuf {
        PathBuf::from(format!("/proc/self/fd/{}", self.file.as_raw_fd()))
    }

    /// Reads the executable's bytes.
    pub fn bytes(&self) -> io::Result<Vec<u8>> {
        match &self.embedded {
            Some(embedded) => Ok(embedded.bytes.to_vec()),
            None => fs::read(self.path()),
        }
    }
}

#[cfg(all(test, target_arch = "x86_64"))]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[test]
    fn embedded_worker_is_not_copied() {
        let bytes = embedded_engine::built().program;
        let program = Program::load_embedded(bytes).unwrap();
        let copied_bytes = fs::metadata(program.path()).unwrap().blocks() * 512;
        assert!(copied_bytes < bytes.len() as u64 / 4, "{copied_bytes}");
        assert!(program.bytes().unwrap() == bytes);
    }

    #[test]
    fn launcher_exits_if_it_cannot_map_the_worker() {
        let program = Program::load_embedded(embedded_engine::built().program).unwrap();
        let status = program.command().unwrap().stdin(Stdio::null()).status();
        assert_eq!(status.unwrap().code(), Some(127));
    }

    #[test]
    fn other_embedded_data_is_copied() {
        let built = embedded_engine::built();
        assert!(Launcher::plan(built.program, 1).is_none());
        let bytes = &built.packed_program[..10_000];
        let program = Program::load_embedded(bytes).unwrap();
        assert!(fs::read(program.path()).unwrap() == bytes);
    }
}
