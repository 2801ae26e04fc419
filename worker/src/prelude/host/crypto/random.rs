//! Random bytes from the kernel, for user code and key generation.

use core::cell::RefCell;
use core::convert::Infallible;

use rsa::rand_core::{TryCryptoRng, TryRng};

use crate::arch::syscall;

const BUFFER_BYTES: usize = 512;
/// Larger requests bypass the buffer.
const BUFFERED_REQUEST_BYTES_MAX: usize = 32;

/// Bytes that were read ahead, because a system call costs as much as 200 of them. Used bytes are zeroed.
struct RandomBuffer {
    bytes: [u8; BUFFER_BYTES],
    unused: usize,
}

impl RandomBuffer {
    const EMPTY: Self = Self {
        bytes: [0; BUFFER_BYTES],
        unused: 0,
    };
}

thread_local! {
    static BUFFER: RefCell<RandomBuffer> = const { RefCell::new(RandomBuffer::EMPTY) };
}

/// Discards the bytes that were read ahead. A process must call this before it parks, because its forks and images
/// would otherwise all return the same bytes.
pub fn wipe_random_buffer() {
    BUFFER.with_borrow_mut(|buffer| {
        if buffer.unused > 0 {
            *buffer = RandomBuffer::EMPTY;
        }
    });
}

/// Fills `bytes` with random bytes.
pub fn fill(bytes: &mut [u8]) {
    crate::nondeterminism::record();
    if bytes.len() > BUFFERED_REQUEST_BYTES_MAX {
        return fill_from_kernel(bytes);
    }
    BUFFER.with_borrow_mut(|buffer| {
        if buffer.unused < bytes.len() {
            fill_from_kernel(&mut buffer.bytes);
            buffer.unused = BUFFER_BYTES;
        }
        buffer.unused -= bytes.len();
        let taken = &mut buffer.bytes[buffer.unused..][..bytes.len()];
        bytes.copy_from_slice(taken);
        taken.fill(0);
    });
}

/// Fills `bytes` using `getrandom`. A worker cannot open files, and an image must not contain generator state.
///
/// The call bypasses libc: since glibc 2.41, its wrapper can use the vDSO, with state in memory that libc maps itself.
pub fn fill_from_kernel(bytes: &mut [u8]) {
    let mut filled = 0;
    while filled < bytes.len() {
        let rest = &mut bytes[filled..];
        let arguments = [rest.as_mut_ptr() as usize, rest.len(), 0, 0, 0, 0];
        // SAFETY: the kernel writes at most `rest.len()` bytes to `rest`.
        let got = unsafe { syscall(libc::SYS_getrandom, arguments) };
        // The call fails only when interrupted, and there is no fallback, so retry.
        if got > 0 {
            filled += got as usize;
        }
    }
}

/// Adapts the kernel's random generator to the `rand_core` traits, for key generation and padding.
pub struct SystemRandom;

impl TryRng for SystemRandom {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        let mut bytes = [0; 4];
        fill(&mut bytes);
        Ok(u32::from_ne_bytes(bytes))
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        let mut bytes = [0; 8];
        fill(&mut bytes);
        Ok(u64::from_ne_bytes(bytes))
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        fill(bytes);
        Ok(())
    }
}

impl TryCryptoRng for SystemRandom {}
