//! Generates Rust code from `proto/` without requiring `protoc`.

use std::error::Error;
use std::path::Path;

use protox::prost::Message as _;

const FILES: [&str; 11] = [
    "log",
    "record",
    "raft",
    "peer",
    "forward",
    "blob",
    "tag",
    "admin",
    "session_file",
    "backup",
    "project",
];

fn main() -> Result<(), Box<dyn Error>> {
    let root = Path::new(&std::env::var("CARGO_MANIFEST_DIR")?).join("../proto");
    println!("cargo:rerun-if-changed={}", root.display());
    let files = FILES.map(|name| format!("mcp_v8/v1/{name}.proto"));
    let descriptors = protox::compile(files, [&root])?;
    let descriptor_path = Path::new(&std::env::var("OUT_DIR")?).join("descriptors.bin");
    std::fs::write(descriptor_path, descriptors.encode_to_vec())?;
    tonic_prost_build::configure()
        // Ordered maps make the encoding deterministic.
        .btree_map(".")
        // `Bytes` lets large payloads pass through without being copied.
        .bytes(".mcp_v8.v1.Entry.command")
        .bytes(".mcp_v8.v1.ProposeRequest.command")
        .bytes(".mcp_v8.v1.SnapshotChunk.data")
        .bytes(".mcp_v8.v1.BlobChunk.data")
        .bytes(".mcp_v8.v1.PortMessage.data")
        .bytes(".mcp_v8.v1.PackedCommit.delta_tokens")
        .bytes(".mcp_v8.v1.SaveBackupReply.data")
        .bytes(".mcp_v8.v1.BackupRecord.state")
        .bytes(".mcp_v8.v1.BackupRecord.data")
        .bytes(".mcp_v8.v1.ApplyHistory.contents")
        .bytes(".mcp_v8.v1.ApplyManifest.history")
        // Boxed because most tasks are not durable programs.
        .boxed(".mcp_v8.v1.TaskRecord.program")
        .boxed(".mcp_v8.v1.CommitHeap.step")
        .boxed(".mcp_v8.v1.TaskRecord.skipped")
        .boxed(".mcp_v8.v1.TaskRecord.trimmed")
        .boxed(".mcp_v8.v1.IdempotencyRecord.response")
        // Boxed because most sessions have no allowlists.
        .boxed(".mcp_v8.v1.CommitHeap.restrictions")
        .boxed(".mcp_v8.v1.CommitRecord.restrictions")
        .boxed(".mcp_v8.v1.SessionRecord.first_restrictions")
        .compile_fds(descriptors)?;
    Ok(())
}
