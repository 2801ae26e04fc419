//! Passes the linker arguments that set the worker's segment layout and wrap V8 internals, lists the built-in modules,
//! and prepares the time zone rules and the sources that come from Deno's crates.

#[path = "build/archives.rs"]
mod archives;
#[path = "build/deno.rs"]
mod deno;
#[path = "build/edits.rs"]
mod edits;
#[path = "build/es_modules.rs"]
mod es_modules;
#[path = "build/files.rs"]
mod files;
#[path = "build/linker.rs"]
mod linker;
#[path = "build/module_list.rs"]
mod module_list;
#[path = "build/scripts.rs"]
mod scripts;
#[path = "build/strip_types.rs"]
mod strip_types;
#[path = "build/time_zones.rs"]
mod time_zones;
#[path = "build/wraps.rs"]
mod wraps;
#[path = "build/zone_rules.rs"]
mod zone_rules;

use std::path::Path;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    let out = std::env::var("OUT_DIR").expect("cargo sets OUT_DIR");
    for argument in linker::arguments(&out) {
        println!("cargo:rustc-link-arg-bins={argument}");
    }
    let list = Path::new(&out).join("node_modules.rs");
    std::fs::write(list, module_list::generate()).expect("a writable OUT_DIR");
    let zones = Path::new(&out).join("time_zones.dat");
    std::fs::write(zones, time_zones::package()).expect("a writable OUT_DIR");
    if let Err(message) = deno::prepare(Path::new(&out)) {
        println!("cargo::error={message}");
    }
}
