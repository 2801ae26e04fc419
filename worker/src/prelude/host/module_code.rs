//! The texts of Node's modules as functions. Before there is any user code all of them are tried (`prelude/modules.rs`),
//! and what V8 has compiled then is kept: as it is for the modules that are loaded at once, and packed for the others.
//! That is plain memory, which no collection of garbage looks at, and little of it, since each fork copies its pages.

use std::cell::RefCell;
use std::ops::Range;

use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec;
use v8::script_compiler::{CachedData, CompileOptions, NoCacheReason, Source, compile};

use super::SCRIPT_PREFIX;
use crate::node;
use crate::prelude::{script_origin, static_text};

const COMPRESSION_LEVEL: u8 = 9;

/// What was compiled before.
#[derive(Default)]
struct Known {
    is_trial: bool,
    /// What the trial has compiled, until somebody asks for it again.
    scripts: Vec<(String, v8::Global<v8::UnboundScript>)>,
    /// Where the code of the others is in `packed`.
    places: Vec<(String, Range<usize>)>,
    packed: Vec<u8>,
}

thread_local! {
    static KNOWN: RefCell<Known> = RefCell::default();
}

/// The function of a module; nothing when there is none of this name.
pub fn function<'s>(
    scope: &v8::PinScope<'s, '_>,
    name: &str,
) -> Option<v8::Local<'s, v8::Function>> {
    let script = KNOWN.with_borrow_mut(|known| {
        let index = known.scripts.iter().position(|(known, _)| known == name)?;
        Some(v8::Local::new(scope, known.scripts.swap_remove(index).1))
    });
    let script = match script {
        Some(script) => script.bind_to_current_context(scope),
        None => script_of(scope, name)?.0,
    };
    script.run(scope)?.try_into().ok()
}

/// The script of a module, and whether V8 had to compile it.
fn script_of<'s>(
    scope: &v8::PinScope<'s, '_>,
    name: &str,
) -> Option<(v8::Local<'s, v8::Script>, bool)> {
    let text = static_text(scope, node::source(name)?)?;
    let origin = script_origin(scope, &format!("{SCRIPT_PREFIX}node/{name}"))?;
    if let Some(code) = unpacked(name) {
        let mut source = Source::new_with_cached_data(text, Some(&origin), CachedData::new(&code));
        let options = CompileOptions::ConsumeCodeCache;
        let script = compile(scope, &mut source, options, NoCacheReason::NoReason)?;
        let is_compiled = source.get_cached_data().is_none_or(CachedData::rejected);
        return Some((script, is_compiled));
    }
    // Each import runs most of the loader, and no trial has a registry.
    let options = match name.starts_with("internal:modules/") {
        true => CompileOptions::EagerCompile,
        false => CompileOptions::NoCompileOptions,
    };
    let mut source = Source::new(text, Some(&origin));
    let script = compile(scope, &mut source, options, NoCacheReason::NoReason)?;
    KNOWN.with_borrow_mut(|known| {
        if known.is_trial {
            let unbound = v8::Global::new(scope, script.get_unbound_script(scope));
            known.scripts.push((name.to_owned(), unbound));
        }
    });
    Some((script, true))
}

fn unpacked(name: &str) -> Option<Vec<u8>> {
    KNOWN.with_borrow(|known| {
        let (_, place) = known.places.iter().find(|(known, _)| known == name)?;
        decompress_to_vec(&known.packed[place.clone()]).ok()
    })
}

/// From here on what is compiled is kept.
pub fn begin_trial() {
    KNOWN.with_borrow_mut(|known| known.is_trial = true);
}

/// Who asks for a module from here on finds it compiled.
pub fn end_trial() {
    KNOWN.with_borrow_mut(|known| known.is_trial = false);
}

/// Packs the code of the modules that nobody has asked for since the trial.
pub fn pack(scope: &mut v8::PinScope<'_, '_>) {
    KNOWN.with_borrow_mut(|known| {
        for (name, script) in std::mem::take(&mut known.scripts) {
            let code = v8::Local::new(scope, script).create_code_cache();
            let code = code.unwrap_or_else(|| panic!("V8 gives no code of {name}"));
            let start = known.packed.len();
            known
                .packed
                .extend(compress_to_vec(&code, COMPRESSION_LEVEL));
            known.places.push((name, start..known.packed.len()));
        }
        known.packed.shrink_to_fit();
    });
}

/// Looks whether V8 takes back what was packed; it compiles what it refuses, so nobody else would notice. What it looks at
/// are its version and flags, which are the same for all: one tells, and costs each fork fewer pages than all of them.
///
/// # Panics
/// When it does not.
pub fn check(scope: &mut v8::PinScope<'_, '_>) {
    // V8 would find the scripts themselves.
    scope.low_memory_notification();
    let shortest = KNOWN.with_borrow(|known| {
        let shortest = known.places.iter().min_by_key(|(_, place)| place.len());
        shortest.map(|(name, _)| name.clone())
    });
    let name = shortest.expect("some modules are packed");
    v8::scope!(let scope, scope);
    let script = script_of(scope, &name);
    assert!(
        script.is_some_and(|(_, is_compiled)| !is_compiled),
        "V8 refuses its own code of {name}"
    );
}
