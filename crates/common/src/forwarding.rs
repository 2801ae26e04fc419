//! The conventions of the gRPC calls with which nodes forward requests to each other.

/// The gRPC metadata key for an error's public code, restricted to the codes that the first release knows.
pub const CODE: &str = "mcp-v8-code";
/// The gRPC metadata key for the exact error code, which may have been added in a later release.
pub const EXACT_CODE: &str = "mcp-v8-exact-code";
/// The gRPC metadata key for the `errno` of a failed file operation.
pub const ERRNO: &str = "mcp-v8-errno";
/// Maximum reply size, which covers the largest result and output that an operator can configure.
pub const MESSAGE_BYTES_MAX: usize = 256 << 20;
