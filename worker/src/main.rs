//! The V8 worker of `mcp-v8`: a static executable at fixed addresses that manages its whole address
//! space. Only a node starts it. See this crate's `DESIGN.md` for how it works.

mod address_space;
mod arch;
mod blocking_calls;
mod channel;
mod checksum;
mod isolate;
mod main_loop;
mod matrix_product;
mod node;
mod nondeterminism;
mod positions;
mod prelude;
mod run_state;
mod sandbox;
mod source;
mod start;
mod svg;
mod wait_trace;
mod zlib;
mod zygote;

fn main() {
    start::main();
}
