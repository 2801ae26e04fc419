//! Hides the top-level declarations that shadow a built-in from all code that was not submitted.
//!
//! V8 resolves a global name once for each place in the code, and caches the result there. If it finds such a
//! declaration, the wrappers ask which script is running, and send any other script on to the global object.

use core::ffi::{c_int, c_void};
use std::cell::{Cell, OnceCell};

use crate::isolate::flag_patches;
use crate::isolate::names::{Handle, internalized};
use crate::source::declarations::Mode;

/// The globals that exist only on a node with tools (`js/run/features.js`).
const TOOL_NAMES: [&str; 3] = ["tools", "searchTools", "ALL_TOOLS"];
/// The prelude assigns a session's own `input`. The language forbids shadowing the others.
const EXCLUDED_NAMES: [&str; 4] = ["input", "undefined", "NaN", "Infinity"];

// Values of V8's `ContextLookupFlags`, `Context::kNotFound` and `PropertyAttributes`.
const DONT_FOLLOW_CHAINS: c_int = 0;
const NO_SLOT: c_int = -1;
const NO_ATTRIBUTES: c_int = 0;

// In the C++ ABI, a handle is passed and returned as the single pointer that it wraps.
unsafe extern "C" {
    /// The original `Context::Lookup`.
    #[link_name = "__real__ZN2v88internal7Context6LookupENS0_6HandleIS1_EENS2_INS0_6StringEEENS0_18ContextLookupFlagsEPiPNS0_18PropertyAttributesEPNS0_18InitializationFlagEPNS0_12VariableModeEPb"]
    fn real_resolve(
        context: Handle,
        name: Handle,
        flags: c_int,
        slot: *mut c_int,
        attributes: *mut c_int,
        initialization: *mut u8,
        mode: *mut u8,
        is_function_name: *mut bool,
    ) -> Option<Handle>;

    /// `Isolate::CurrentReferrerScript`: the running script or, in `eval` and `Function`, the one that compiled it.
    #[link_name = "_ZN2v88internal7Isolate21CurrentReferrerScriptEv"]
    fn current_script(isolate: *mut c_void) -> Option<Handle>;

    /// `v8::debug::Script::Name`
    #[link_name = "_ZNK2v85debug6Script4NameEv"]
    fn script_name(script: Handle) -> *const v8::String;
}

/// The built-ins of the main context. The handles are V8 global handles that are never released.
struct Builtins {
    isolate: *mut c_void,
    context: Handle,
    global: Handle,
    /// Sorted.
    names: Vec<(String, Handle)>,
}

thread_local! {
    static BUILTINS: OnceCell<&'static Builtins> = const { OnceCell::new() };
    static HAS_TOOLS: Cell<bool> = const { Cell::new(false) };
    /// The name that [`resolve`] has passed to V8.
    static RESOLVING: Cell<Option<Handle>> = const { Cell::new(None) };
}

/// Takes the present globals for the built-ins.
pub fn record_builtins(scope: &mut v8::PinScope<'_, '_>) {
    let context = scope.get_current_context();
    let global = context.global(scope);
    let all_names = v8::GetPropertyNamesArgs {
        property_filter: v8::PropertyFilter::SKIP_SYMBOLS,
        ..Default::default()
    };
    let keys = global
        .get_own_property_names(scope, all_names)
        .expect("no user code has run");
    let mut names: Vec<_> = (0..keys.length())
        .filter_map(|index| Some(keys.get_index(scope, index)?.to_rust_string_lossy(scope)))
        .chain(TOOL_NAMES.map(str::to_owned))
        .filter(|name| !EXCLUDED_NAMES.contains(&name.as_str()))
        .filter_map(|name| {
            let handle = v8::Global::new(scope, internalized(scope, &name)?)
                .into_raw()
                .cast();
            Some((name, handle))
        })
        .collect();
    names.sort();
    let builtins = Builtins {
        // SAFETY: the type wraps the isolate's address.
        isolate: unsafe {
            core::mem::transmute::<v8::UnsafeRawIsolatePtr, *mut c_void>(scope.as_raw_isolate_ptr())
        },
        context: v8::Global::new(scope, context).into_raw().cast(),
        global: v8::Global::new(scope, global).into_raw().cast(),
        names,
    };
    BUILTINS.with(|cell| {
        cell.get_or_init(|| Box::leak(Box::new(builtins)));
    });
}

/// Notes whether the run has the globals for tools.
pub fn set_features(features_json: &str) {
    HAS_TOOLS.set(features_json.contains("\"tools\":"));
}

fn builtins() -> Option<&'static Builtins> {
    BUILTINS.with(|cell| cell.get().copied())
}

fn is_enabled(name: &str) -> bool {
    HAS_TOOLS.get() || !TOOL_NAMES.contains(&name)
}

pub fn is_builtin(name: &str) -> bool {
    builtins().is_some_and(|builtins| {
        builtins
            .names
            .binary_search_by_key(&name, |(known, _)| known)
            .is_ok()
    }) && is_enabled(name)
}

impl Builtins {
    /// The script context or the global object that has `name`. This runs no JavaScript.
    ///
    /// # Safety
    /// Only [`resolve`] may call this.
    unsafe fn holder_of(&self, name: Handle) -> Option<Handle> {
        // SAFETY: both handles are live, and V8 only writes to the other arguments.
        unsafe {
            real_resolve(
                self.context,
                name,
                DONT_FOLLOW_CHAINS,
                &mut 0,
                &mut 0,
                &mut 0,
                &mut 0,
                &mut false,
            )
        }
    }

    /// Whether the running script must not see a top-level declaration of `name`.
    ///
    /// # Safety
    /// `name` is live, and V8 is at a point where it could throw an error, which also walks the stack and allocates.
    unsafe fn is_hidden(&self, name: Handle) -> bool {
        // SAFETY: both handles are live. Names are internalized, so equal names are the same object.
        let is_same = |known: &Handle| unsafe { known.read() == name.read() };
        if !self
            .names
            .iter()
            .any(|(text, known)| is_same(known) && is_enabled(text))
        {
            return false;
        }
        // SAFETY: V8 checks the flag at each use of its cache. The handles belong to the scope of V8's runtime function.
        unsafe {
            flag_patches::NO_COMPILATION_CACHE.apply();
            // A REPL script has an empty name. No script is running while V8 declares its variables.
            current_script(self.isolate).is_some_and(|script| {
                script_name(script)
                    .as_ref()
                    .is_none_or(|name| name.length() > 0)
            })
        }
    }
}

/// Whether `ScriptContextTable::Lookup` must deny that it has found `name`.
///
/// # Safety
/// V8 has called that function with `name`. All its callers but `Context::Lookup` allow garbage collection there.
pub unsafe fn is_hidden_in_table(name: Handle) -> bool {
    // SAFETY: see above.
    RESOLVING.get() != Some(name)
        && builtins().is_some_and(|builtins| unsafe { builtins.is_hidden(name) })
}

/// Wraps `Context::Lookup`, which resolves the names in a `with` statement, as template engines generate it.
#[unsafe(export_name = "__wrap__ZN2v88internal7Context6LookupENS0_6HandleIS1_EENS2_INS0_6StringEEENS0_18ContextLookupFlagsEPiPNS0_18PropertyAttributesEPNS0_18InitializationFlagEPNS0_12VariableModeEPb")]
#[unsafe(link_section = ".wrap.resolve")]
unsafe extern "C" fn resolve(
    context: Handle,
    name: Handle,
    flags: c_int,
    slot: *mut c_int,
    attributes: *mut c_int,
    initialization: *mut u8,
    mode: *mut u8,
    is_function_name: *mut bool,
) -> Option<Handle> {
    let outer = RESOLVING.replace(Some(name));
    // SAFETY: the caller's arguments are passed on unchanged, and V8 then initializes the results. The original can run
    // a proxy's traps, so its callers allow garbage collection.
    let holder = unsafe {
        let holder = real_resolve(
            context,
            name,
            flags,
            slot,
            attributes,
            initialization,
            mode,
            is_function_name,
        );
        if let Some((holder, builtins)) = holder.zip(builtins())
            && flags != DONT_FOLLOW_CHAINS
            && *slot != NO_SLOT
            && builtins
                .holder_of(name)
                .is_some_and(|top_level| top_level.read() == holder.read())
            && builtins.is_hidden(name)
        {
            *slot = NO_SLOT;
            *attributes = NO_ATTRIBUTES;
            *mode = Mode::Var as u8;
            Some(builtins.global)
        } else {
            holder
        }
    };
    RESOLVING.set(outer);
    holder
}
