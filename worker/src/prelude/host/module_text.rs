//! Host functions that compile CommonJS and TypeScript modules, and map errors to their source positions.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use v8::script_compiler::{NoCacheReason, compile_function};

use super::prepared::{self, CompiledSource};
use crate::source::deep_source::with_overflow_guard;
use crate::source::typescript::{self, JsxSettings, Stripped};
use crate::source::{commonjs_exports, function_scopes};

thread_local! {
    /// The stripped code and position map of each TypeScript file, by path.
    static STRIPPED: RefCell<BTreeMap<String, Stripped>> = const { RefCell::new(BTreeMap::new()) };
}

/// The parameters of Node's CommonJS wrapper function.
const PARAMETERS: [&str; 5] = ["exports", "require", "module", "__filename", "__dirname"];

/// Adds this module's functions to `host`.
pub fn install<'s>(scope: &mut v8::PinScope<'s, '_>, host: v8::Local<'s, v8::Object>) {
    define!(scope, host, {
        "compileCommonJs" => compile_common_js,
        "commonJsExports" => common_js_exports,
        "functionScopes" => function_scopes,
        "stripTypes" => strip_types,
        "mapSourcePositions" => map_source_positions,
    });
}

/// `compileCommonJs(path, text)`: compiles a CommonJS module and returns its wrapper function.
pub fn compile_common_js(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let Ok(text) = v8::Local::<v8::String>::try_from(arguments.get(1)) else {
        return;
    };
    let file = (arguments.get(0), text);
    let names = PARAMETERS.map(|name| v8::String::new(scope, name).expect("a short name"));
    let function = or_syntax_error(scope, |scope| {
        prepared::compile(scope, file, false, |source, options| {
            compile_function(scope, source, &names, &[], options, NoCacheReason::NoReason)
        })
    });
    let Some(function) = function else { return };
    prepared::record_compiled(scope, file, || {
        CompiledSource::Function(v8::Global::new(scope, function))
    });
    result.set(function.into());
}

/// `commonJsExports(text)`: returns `[names, specifiers]`, the exported names and the re-exported modules.
pub fn common_js_exports(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let text = arguments.get(0).to_rust_string_lossy(scope);
    let found = with_overflow_guard(|| commonjs_exports::read(&text));
    result.set(string_lists(scope, &[found.names, found.from]));
}

/// `functionScopes(source, ...texts)`: for each text, returns `[globals, captured, traits]` as in
/// [`function_scopes::Dependencies`], or `undefined` if `source` defines nothing with that text.
pub fn function_scopes(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let source = arguments.get(0).to_rust_string_lossy(scope);
    let texts: Vec<_> = (1..arguments.length())
        .map(|index| arguments.get(index).to_rust_string_lossy(scope))
        .collect();
    let found: Vec<_> = with_overflow_guard(|| function_scopes::read(&source, &texts))
        .into_iter()
        .map(|found| match found {
            Some(found) => string_lists(scope, &[found.globals, found.captured, found.traits]),
            None => v8::undefined(scope).into(),
        })
        .collect();
    result.set(v8::Array::new_with_elements(scope, &found).into());
}

fn string_lists<'s>(
    scope: &v8::PinScope<'s, '_>,
    lists: &[BTreeSet<String>],
) -> v8::Local<'s, v8::Value> {
    let to_array = |texts: &BTreeSet<String>| {
        let texts = texts.iter().filter_map(|text| v8::String::new(scope, text));
        let texts: Vec<v8::Local<'_, v8::Value>> = texts.map(Into::into).collect();
        v8::Array::new_with_elements(scope, &texts).into()
    };
    let arrays: Vec<_> = lists.iter().map(to_array).collect();
    v8::Array::new_with_elements(scope, &arrays).into()
}

/// `stripTypes(path, text, jsx)`: converts TypeScript to JavaScript, or throws a `SyntaxError`. `jsx` is an object with
/// the fields of [`JsxSettings`] in camel case, or `undefined` if the file has no JSX.
pub fn strip_types(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let path = arguments.get(0).to_rust_string_lossy(scope);
    let text = arguments.get(1).to_rust_string_lossy(scope);
    let jsx = v8::Local::<v8::Object>::try_from(arguments.get(2)).ok();
    let jsx = jsx.map(|settings| jsx_settings(scope, settings));
    match with_overflow_guard(|| typescript::compile(&text, jsx.as_ref())) {
        Ok(stripped) => {
            if let Some(code) = v8::String::new(scope, &stripped.code) {
                result.set(code.into());
            }
            STRIPPED.with_borrow_mut(|known| known.insert(path, stripped));
            super::map_stack_traces(scope);
        }
        Err(error) => {
            let error = syntax_error(scope, &error.message, &path, error.line, error.column);
            scope.throw_exception(error);
        }
    }
}

fn jsx_settings(scope: &v8::PinScope<'_, '_>, object: v8::Local<'_, v8::Object>) -> JsxSettings {
    let field = |name| object.get(scope, v8::String::new(scope, name)?.into());
    let flag = |name| field(name).is_some_and(|value| value.is_true());
    let text = |name| {
        let value = field(name).filter(|value| value.is_string())?;
        Some(value.to_rust_string_lossy(scope))
    };
    JsxSettings {
        is_classic: flag("isClassic"),
        is_module: flag("isModule"),
        keeps_unused_imports: flag("keepsUnusedImports"),
        factory: text("factory"),
        fragment_factory: text("fragmentFactory"),
        import_source: text("importSource"),
    }
}

/// `mapSourcePositions(text)`: see [`with_source_positions`].
pub fn map_source_positions(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let text = with_source_positions(arguments.get(0).to_rust_string_lossy(scope));
    if let Some(text) = v8::String::new(scope, &text) {
        result.set(text.into());
    }
}

/// Runs `body`. If it throws a syntax error, rethrows it with the path, line and column added to the message.
pub fn or_syntax_error<'s, 'i, T>(
    scope: &mut v8::PinScope<'s, 'i>,
    body: impl FnOnce(&v8::PinScope<'s, 'i>) -> Option<T>,
) -> Option<T> {
    let thrown = {
        v8::tc_scope!(let scope, scope);
        if let Some(done) = body(scope) {
            return Some(done);
        }
        let thrown = scope.exception()?;
        let place = scope.message().and_then(|message| {
            let said = message.get(scope).to_rust_string_lossy(scope);
            let said = said.strip_prefix("Uncaught SyntaxError: ")?.to_owned();
            let name = message.get_script_resource_name(scope)?;
            let line = message.get_line_number(scope)? as u32;
            let column = message.get_start_column() as u32 + 1;
            Some((said, name.to_rust_string_lossy(scope), line, column))
        });
        match place {
            Some((said, name, line, column)) => {
                let path = name.strip_prefix("file://").unwrap_or(&name);
                let (line, column) = source_position(path, line, column);
                syntax_error(scope, &said, path, line, column)
            }
            None => thrown,
        }
    };
    scope.throw_exception(thrown);
    None
}

fn syntax_error<'s>(
    scope: &v8::PinScope<'s, '_>,
    message: &str,
    path: &str,
    line: u32,
    column: u32,
) -> v8::Local<'s, v8::Value> {
    let message = format!("{message} ({path}:{line}:{column})");
    let message = v8::String::new(scope, &message).unwrap_or_else(|| v8::String::empty(scope));
    v8::Exception::syntax_error(scope, message)
}

fn source_position(path: &str, line: u32, column: u32) -> (u32, u32) {
    STRIPPED.with_borrow(|known| match known.get(path) {
        Some(stripped) => stripped.source_position(line, column),
        None => (line, column),
    })
}

/// Maps the positions in a stack trace that refer to stripped TypeScript back to the original files.
pub fn with_source_positions(stack: String) -> String {
    STRIPPED.with_borrow(|known| {
        let named = known
            .iter()
            .filter(|(path, _)| stack.contains(path.as_str()));
        let named: Vec<_> = named.collect();
        named
            .into_iter()
            .fold(stack.clone(), |stack, (path, stripped)| {
                crate::positions::rewrite_positions(&stack, path, |line, column| {
                    stripped.source_position(line, column)
                })
            })
    })
}
