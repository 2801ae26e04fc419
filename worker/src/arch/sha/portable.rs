//! The compression functions of SHA-1 and SHA-256 on architectures where the worker uses only the baseline.

pub use sha1::block_api::compress as compress_sha1;
pub use sha2::block_api::compress256 as compress_sha256;

/// Has no effect on this architecture.
pub fn allow_cpu_extensions() {}
