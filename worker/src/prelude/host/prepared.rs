//! Prepared imports: the texts of a package's modules with V8's code, as one process has made them for others.
//! `../../node/internal/modules/prepared.js` knows what the files mean to each other.
//!
//! V8 believes such code as if it were its own, so no JavaScript ever holds it: it is made here of what V8 has compiled,
//! comes from the node to here, and is used only for the very text that it was made of.

use std::cell::RefCell;
use std::collections::BTreeMap;

use prost::Message as _;
use prost::bytes::Bytes;
use v8::script_compiler::{CachedData, CompileOptions, Source};
use worker_protocol::{Question, Topic};

use super::module_files::strings;
use crate::{node, questions};

/// What goes by way of the node. Only a worker with the same [`stamp`] reads it.
#[derive(prost::Message)]
struct Bundle {
    #[prost(string, tag = "1")]
    plan: String,
    #[prost(message, repeated, tag = "2")]
    files: Vec<File>,
}

#[derive(prost::Message)]
struct File {
    /// What V8 knows it by.
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bytes = "bytes", tag = "2")]
    text: Bytes,
    /// What the loader puts behind the text for V8.
    #[prost(string, tag = "3")]
    tail: String,
    #[prost(bool, tag = "4")]
    is_module: bool,
    /// Empty where V8 has none to give.
    #[prost(bytes = "bytes", tag = "5")]
    code: Bytes,
}

/// What V8 has made of a text.
pub enum Compiled {
    Function(v8::Global<v8::Function>),
    Module(v8::Global<v8::UnboundModuleScript>),
}

thread_local! {
    /// What this run has fetched, by names.
    static FETCHED: RefCell<BTreeMap<String, File>> = const { RefCell::new(BTreeMap::new()) };
    /// In a run that prepares: the first text of each name, and what it has become.
    static NOTED: RefCell<Option<BTreeMap<String, (String, Compiled)>>> = const { RefCell::new(None) };
}

/// Is another one with another V8, or with a loader that might find other files.
pub fn stamp() -> String {
    let mut sum = crc32fast::Hasher::new();
    let loader = node::INTERNAL.iter().filter(|it| it.contains(":modules/"));
    loader
        .filter_map(|name| node::source(name))
        .for_each(|text| sum.update(text.as_bytes()));
    format!("{} {:x}", v8::V8::get_version(), sum.finalize())
}

/// Has V8 compile a text, from its code where this run has fetched that. What V8 refuses it compiles anew.
pub fn compile<T>(
    scope: &v8::PinScope<'_, '_>,
    (name, text): (v8::Local<'_, v8::Value>, v8::Local<'_, v8::String>),
    is_module: bool,
    compile: impl FnOnce(&mut Source, CompileOptions) -> T,
) -> T {
    let origin = super::modules::origin(scope, v8::Local::new(scope, name), is_module);
    let code = FETCHED.with_borrow(|fetched| {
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

/// V8 has compiled a text. A run that prepares keeps what came of it.
pub fn note(
    scope: &v8::PinScope<'_, '_>,
    (name, text): (v8::Local<'_, v8::Value>, v8::Local<'_, v8::String>),
    compiled: impl FnOnce() -> Compiled,
) {
    NOTED.with_borrow_mut(|noted| {
        if let Some(noted) = noted {
            let entry = noted.entry(name.to_rust_string_lossy(scope));
            entry.or_insert_with(|| (text.to_rust_string_lossy(scope), compiled()));
        }
    });
}

/// `fetchPrepared(request)`: the plan, where the node has the import prepared. The files stay until `dropPrepared()`.
pub fn fetch_prepared(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let told = questions::ask(Question {
        topic: Topic::Prepared.into(),
        request: arguments.get(0).to_rust_string_lossy(scope),
        body: Vec::new(),
    });
    let mut bytes = vec![0; told.bytes_following as usize];
    questions::read_following(&mut bytes);
    let bundle = Bundle::decode(Bytes::from(bytes)).ok();
    let Some(Bundle { plan, files }) = bundle.filter(|it| !it.plan.is_empty()) else {
        return;
    };
    let files = files.into_iter().map(|it| (it.name.clone(), it));
    FETCHED.with_borrow_mut(|fetched| fetched.extend(files));
    if let Some(plan) = v8::String::new(scope, &plan) {
        result.set(plan.into());
    }
}

/// `preparedText(name)`: the text of a file that was fetched.
pub fn prepared_text(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let name = arguments.get(0).to_rust_string_lossy(scope);
    let text = FETCHED.with_borrow(|fetched| Some(fetched.get(&name)?.text.clone()));
    let text = text.and_then(|it| v8::String::new_from_utf8(scope, &it, v8::NewStringType::Normal));
    if let Some(text) = text {
        result.set(text.into());
    }
}

/// `dropPrepared()`: the run is over, and its session is to keep none of it.
pub fn drop_prepared(
    _scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    drop(FETCHED.take());
}

/// `beginPreparing()`: from here on what is compiled is noted.
pub fn begin_preparing(
    _scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    NOTED.set(Some(BTreeMap::new()));
}

/// `endPreparing(plan, [name, text, …])`: gives the node these files, with all that V8 has compiled of them by now.
pub fn end_preparing(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let noted = NOTED.take().unwrap_or_default();
    let listed = strings(scope, arguments.get(1));
    let files = listed.as_chunks().0.iter().map(|pair| {
        let [name, text] = pair.map(|it| it.to_rust_string_lossy(scope));
        let mut file = File::default();
        if let Some((whole, compiled)) = noted.get(&name)
            && let Some(tail) = whole.strip_prefix(&text)
        {
            let code = match compiled {
                Compiled::Function(it) => v8::Local::new(scope, it).create_code_cache(),
                Compiled::Module(it) => v8::Local::new(scope, it).create_code_cache(),
            };
            file.code = code.map_or_else(Bytes::new, |it| Bytes::copy_from_slice(&it));
            file.is_module = matches!(compiled, Compiled::Module(_));
            tail.clone_into(&mut file.tail);
        }
        (file.name, file.text) = (name, text.into());
        file
    });
    let bundle = Bundle {
        files: files.collect(),
        plan: arguments.get(0).to_rust_string_lossy(scope),
    };
    questions::ask(Question {
        topic: Topic::Preparing.into(),
        request: String::new(),
        body: bundle.encode_to_vec(),
    });
}
