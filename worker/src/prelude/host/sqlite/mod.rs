//! SQLite for `node:sqlite`. All that it knows is memory of the process, so it goes where the session goes.
//!
//! SQLite calls JavaScript, for functions in SQL and for files, and that may call anything. So nothing here counts on
//! the module's checks: `handles` says what may be used when, and bytes are copied wherever they change sides.

mod backup;
mod callbacks;
mod changes;
mod database;
mod failure;
mod file;
mod functions;
mod handles;
mod locks;
mod statement;
mod system;
mod values;

use std::ffi::{CString, c_int};

use failure::{Failure, Result};
use handles::{Entered, Need};
pub use libsqlite3_sys::SQLITE_VERSION as VERSION;

type Value<'s> = v8::Local<'s, v8::Value>;

/// What an operation gives; nothing is `undefined`.
type Answer<'s> = Result<Option<Value<'s>>>;

/// An operation's own arguments. None is converted: that would run code.
struct Given<'a, 's>(&'a v8::FunctionCallbackArguments<'s>);

impl<'s> Given<'_, 's> {
    fn value(&self, at: c_int) -> Value<'s> {
        self.0.get(3 + at)
    }

    fn is_true(&self, at: c_int) -> bool {
        self.value(at).is_true()
    }

    fn integer(&self, at: c_int) -> c_int {
        values::number(self.value(at)).map_or(0, |number| number as c_int)
    }

    /// A string as C reads it: up to its first zero.
    fn text(&self, scope: &v8::PinScope<'_, '_>, at: c_int) -> CString {
        let text = v8::Local::<v8::String>::try_from(self.value(at));
        let mut text = text.map_or(String::new(), |text| text.to_rust_string_lossy(scope));
        text.truncate(text.find('\0').unwrap_or(text.len()));
        CString::new(text).unwrap_or_default()
    }

    fn bytes(&self, at: c_int) -> Vec<u8> {
        super::view_bytes(self.value(at)).unwrap_or_default()
    }
}

/// `prepareSqlite(onFile, room)`, before the first operation of each run: who does the work on files, and the typed
/// array through which their bytes go.
pub fn prepare_sqlite(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    if let (Ok(on_file), Ok(room)) = (arguments.get(0).try_into(), arguments.get(1).try_into()) {
        callbacks::set_files(scope, on_file, room);
    }
    // SAFETY: without a buffer it only forgets its generator's state, which all forks of a session would share.
    unsafe { libsqlite3_sys::sqlite3_randomness(0, core::ptr::null_mut()) };
}

/// `sqlite(operation, handle, listener, …)`. The listener is called for all that SQLite asks of the code meanwhile; it
/// is not kept, since a database that its own functions name could then never be collected.
pub fn sqlite<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    arguments: v8::FunctionCallbackArguments<'s>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let context = scope.get_current_context();
    if !callbacks::is_inside() {
        // What fails in closing garbage is not this caller's failure.
        let _ = callbacks::during(context, None, || {
            handles::close_dropped();
            Ok(())
        });
    }
    let listener = arguments.get(2).try_into().ok();
    match callbacks::during(context, listener, || operate(scope, &arguments)) {
        Ok(Some(value)) => result.set(value),
        Ok(None) => {}
        Err(failure) => failure.throw(scope),
    }
}

type Operation = for<'s> fn(&mut v8::PinScope<'s, '_>, &Entered, &Given<'_, 's>) -> Answer<'s>;

fn operate<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    arguments: &v8::FunctionCallbackArguments<'s>,
) -> Answer<'s> {
    let given = Given(arguments);
    let name = arguments.get(0).to_rust_string_lossy(scope);
    let (need, operation): (Need, Operation) = match name.as_str() {
        "open" => return database::open(scope, &given),
        "run" => (Need::Open, statement::run),
        "get" => (Need::Open, statement::get),
        "all" => (Need::Open, statement::all),
        "begin" => (Need::Open, statement::begin),
        "next" => (Need::Open, statement::next),
        "reset" => (Need::Open, statement::reset),
        "prepare" => (Need::Open, statement::prepare),
        "parameters" => (Need::Open, statement::parameters),
        "columns" => (Need::Open, statement::columns),
        "sql" => (Need::Open, statement::sql),
        "exec" => (Need::Open, database::exec),
        "isTransaction" => (Need::Open, database::is_transaction),
        "location" => (Need::Open, database::location),
        "limit" => (Need::Alone, database::limit),
        "defend" => (Need::Alone, database::defend),
        "serialize" => (Need::Alone, database::serialize),
        "deserialize" => (Need::Alone, database::deserialize),
        "close" => (Need::Alone, database::close),
        "function" => (Need::Alone, functions::define),
        "authorize" => (Need::Alone, functions::authorize),
        "record" => (Need::Alone, changes::record),
        "changes" => (Need::Alone, changes::recorded),
        "apply" => (Need::Outermost, changes::apply),
        "backup" => (Need::Alone, backup::begin),
        "copy" => (Need::Alone, backup::copy),
        _ => return Err(Failure::State("no such operation")),
    };
    let entered = handles::enter(scope, arguments.get(1), need)?;
    operation(scope, &entered, &given)
}
