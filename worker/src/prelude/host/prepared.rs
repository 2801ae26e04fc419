//! Prepared imports: a package's module sources and V8 code caches, which one process produces for others to reuse.
//! `../../node/internal/modules/prepared.js` handles how the files import each other.
//!
//! V8 fully trusts a code cache, so JavaScript never has access to one. This module creates it from V8's compiled code,
//! receives it directly from the node, and uses it only for the exact source that it was compiled from.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use prost::Message as _;
use prost::bytes::Bytes;
use v8::script_compiler::{CachedData, CompileOptions, Source};
use worker_protocol::{BlockingCall, Topic};

use super::module_files::strings;
use crate::checksum::crc32;
use crate::{blocking_calls, node};

/// A prepared import as stored by the node. Only a worker with the same [`stamp`] reads it.
#[derive(prost::Message)]
struct Bundle {
    #[prost(string, tag = "1")]
    plan: String,
    #[prost(message, repeated, tag = "2")]
    files: Vec<File>,
}

#[derive(prost::Message)]
struct File {
    /// The script name that V8 uses for the file.
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bytes = "bytes", tag = "2")]
    text: Bytes,
    /// The suffix that the loader appends to the source before compiling it.
    #[prost(string, tag = "3")]
    tail: String,
    #[prost(bool, tag = "4")]
    is_module: bool,
    /// The code cache, or empty if V8 produced none.
    #[prost(bytes = "bytes", tag = "5")]
    code: Bytes,
}

/// The compiled form of a source file.
pub enum CompiledSource {
    Function(v8::Global<v8::Function>),
    Module(v8::Global<v8::UnboundModuleScript>),
}

thread_local! {
    /// The prepared files that this run has fetched, by name.
    static FETCHED_FILES: RefCell<BTreeMap<String, File>> = const { RefCell::new(BTreeMap::new()) };
    /// While preparing an import: the first source compiled under each name, and its compiled form.
    static RECORDED_SOURCES: RefCell<Option<BTreeMap<String, (String, CompiledSource)>>> = const { RefCell::new(None) };
    static IS_EAGER: Cell<bool> = const { Cell::new(false) };
}

/// Sets whether [`compile`] also compiles inner functions. Each run from a template would otherwise compile them again.
pub fn set_eager_compilation(is_eager: bool) {
    // An unnecessary write would make the run copy the page.
    if IS_EAGER.get() != is_eager {
        IS_EAGER.set(is_eager);
    }
}

/// Returns a compatibility stamp that changes with the V8 version or the loader, which could resolve other files.
pub fn stamp() -> String {
    let loader = node::INTERNAL.iter().filter(|it| it.contains(":modules/"));
    let sources = loader.filter_map(|name| node::source(name));
    let sum = sources.fold(0, |sum, text| crc32(sum, text.as_bytes()));
    format!("{} {sum:x}", v8::V8::get_version())
}

/// Compiles a source, using its code cache if this run fetched one. If V8 rejects the cache, it compiles the source.
pub fn compile<T>(
    scope: &v8::PinScope<'_, '_>,
    (name, text): (v8::Local<'_, v8::Value>, v8::Local<'_, v8::String>),
    is_module: bool,
    compile: impl FnOnce(&mut Source, CompileOptions) -> T,
) -> T {
    let origin = super::modules::origin(scope, v8::Local::new(scope, name), is_module);
    if IS_EAGER.get() {
        // A code cache has only the functions that ran during the import.
        return compile(
            &mut Source::new(text, Some(&origin)),
            CompileOptions::EagerCompile,
        );
    }
    let code = FETCHED_FILES.with_borrow(|fetched| {
        let file = fetched.get(&name.to_rust_string_lossy(scope))?;
        let text = text.to_rust_string_lossy(scope);
        let is_same = text.as_bytes().strip_prefix(&*file.text) == Some(file.tail.as_bytes());
        (is_same && file.is_module == is_module && !file.code.is_empty()).then(|| file.code.clone())
    });
    match &code {
        Some(code) => compile(
            &mut Source::new_with_cached_data(text, Some(&origin), CachedData::new(code)),
            CompileOptions::ConsumeCodeCache,
        ),
        None => compile(
            &mut Source::new(text, Some(&origin)),
            CompileOptions::NoCompileOptions,
        ),
    }
}

/// Records a compiled source if this run is preparing an import.
pub fn record_compiled(
    scope: &v8::PinScope<'_, '_>,
    (name, text): (v8::Local<'_, v8::Value>, v8::Local<'_, v8::String>),
    compiled: impl FnOnce() -> CompiledSource,
) {
    RECORDED_SOURCES.with_borrow_mut(|noted| {
        if let Some(noted) = noted {
            let entry = noted.entry(name.to_rust_string_lossy(scope));
            entry.or_insert_with(|| (text.to_rust_string_lossy(scope), compiled()));
        }
    });
}

/// `fetchPrepared(request)`: returns the plan if the node has this prepared import. Its files stay in memory until
/// `dropPrepared()`.
pub fn fetch_prepared(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let told = blocking_calls::ask(BlockingCall {
        topic: Topic::Prepared.into(),
        request: arguments.get(0).to_rust_string_lossy(scope),
        body: Vec::new(),
        ..BlockingCall::default()
    });
    let mut bytes = vec![0; told.bytes_following as usize];
    blocking_calls::read_payload(&mut bytes);
    let bundle = Bundle::decode(Bytes::from(bytes)).ok();
    let Some(Bundle { plan, files }) = bundle.filter(|it| !it.plan.is_empty()) else {
        return;
    };
    let files = files.into_iter().map(|it| (it.name.clone(), it));
    FETCHED_FILES.with_borrow_mut(|fetched| fetched.extend(files));
    if let Some(plan) = v8::String::new(scope, &plan) {
        result.set(plan.into());
    }
}

/// `preparedText(name)`: returns the source of a fetched file.
pub fn prepared_text(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let name = arguments.get(0).to_rust_string_lossy(scope);
    let text = FETCHED_FILES.with_borrow(|fetched| Some(fetched.get(&name)?.text.clone()));
    let text = text.and_then(|it| v8::String::new_from_utf8(scope, &it, v8::NewStringType::Normal));
    if let Some(text) = text {
        result.set(text.into());
    }
}

/// `dropPrepared()`: frees the fetched files at the end of a run, so that the session does not store them.
pub fn drop_prepared(
    _scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    drop(FETCHED_FILES.take());
}

/// `beginPreparing()`: starts recording compiled sources.
pub fn begin_preparing(
    _scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    RECORDED_SOURCES.set(Some(BTreeMap::new()));
}

/// `endPreparing(plan, [name, text, …])`: sends the plan and files to the node, with the code compiled so far.
pub fn end_preparing(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let noted = RECORDED_SOURCES.take().unwrap_or_default();
    let listed = strings(scope, arguments.get(1));
    let files = listed.as_chunks().0.iter().map(|pair| {
        let [name, text] = pair.map(|it| it.to_rust_string_lossy(scope));
        let mut file = File::default();
        if let Some((whole, compiled)) = noted.get(&name)
            && let Some(tail) = whole.strip_prefix(&text)
        {
            let code = match compiled {
                CompiledSource::Function(it) => v8::Local::new(scope, it).create_code_cache(),
                CompiledSource::Module(it) => v8::Local::new(scope, it).create_code_cache(),
            };
            file.code = code.map_or_else(Bytes::new, |it| Bytes::copy_from_slice(&it));
            file.is_module = matches!(compiled, CompiledSource::Module(_));
            tail.clone_into(&mut file.tail);
        }
        (file.name, file.text) = (name, text.into());
        file
    });
    let bundle = Bundle {
        files: files.collect(),
        plan: arguments.get(0).to_rust_string_lossy(scope),
    };
    blocking_calls::ask(BlockingCall {
        topic: Topic::Preparing.into(),
        request: String::new(),
        body: bundle.encode_to_vec(),
        ..BlockingCall::default()
    });
}
