//! The binary's entry point. All logic is in the library.

mod manual_pages;

use std::process::ExitCode;

use mimalloc::MiMalloc;
use supervisor::memory_budget::ReleasingAllocator;

/// The system allocator accounted for a fifth of the time of a write.
#[global_allocator]
static ALLOCATOR: ReleasingAllocator<MiMalloc> = ReleasingAllocator(MiMalloc);

fn main() -> ExitCode {
    commands::serve_if_sandbox_init().unwrap_or_else(|| mcp_v8::cli::main(manual_pages::PAGES))
}
