//! The conventions of the gRPC calls with which nodes forward requests to each other.

/// The gRPC metadata key for an error's public code.
pub const CODE: &str = "mcp-v8-exact-code";
/// Repeats [`CODE`] for nodes of 0.7.0, which recognize a refused inspection by this key.
pub const PREVIOUS_CODE: &str = "mcp-v8-code";
/// The gRPC metadata key for the `errno` of a failed file operation.
pub const ERRNO: &str = "mcp-v8-errno";
/// Maximum reply size, which covers the largest result and output that an operator can configure.
pub const MESSAGE_BYTES_MAX: usize = 256 << 20;
