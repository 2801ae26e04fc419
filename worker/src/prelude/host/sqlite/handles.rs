//! Who owns SQLite's objects, and when they may be used. JavaScript has handles, never pointers: one whose object is
//! closed or at work leads to an error.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::rc::Rc;

use libsqlite3_sys as ffi;

use super::super::held::{held, hold};
use super::{Failure, Result, Value};

/// About what a small statement takes, so that V8 collects those that are made in a loop.
const ROOM: usize = 2000;
/// The number in the handle of a connection itself.
const WHOLE: u64 = 0;

thread_local! {
    /// What the collector has found. It may run in the midst of SQLite, so they are closed later.
    static DROPPED: RefCell<Vec<(Rc<Connection>, u64)>> = const { RefCell::new(Vec::new()) };
}

/// What ends with its connection at the latest.
#[derive(Clone, Copy)]
pub enum Part {
    Statement(*mut ffi::sqlite3_stmt),
    Session(*mut ffi::sqlite3_session),
    /// With the connection to the copy.
    Backup(*mut ffi::sqlite3_backup, *mut ffi::sqlite3),
}

pub struct Connection {
    /// Null once it is closed.
    raw: Cell<*mut ffi::sqlite3>,
    parts: RefCell<BTreeMap<u64, Part>>,
    last_number: Cell<u64>,
    /// The handles of the operations that are under way, each in a callback of the one before.
    at_work: RefCell<Vec<u64>>,
    is_sealed: Cell<bool>,
}

impl Connection {
    /// Refuses all operations while `body` runs.
    pub fn sealed<T>(&self, body: impl FnOnce() -> T) -> T {
        let before = self.is_sealed.replace(true);
        let result = body();
        self.is_sealed.set(before);
        result
    }

    /// Closes a part, or all. SQLite must not be at work in this connection.
    fn close(&self, number: u64) {
        if number == WHOLE {
            self.close_parts(|_| true);
            // SAFETY: nothing of it is left, and its one pointer goes; null is let pass.
            unsafe { ffi::sqlite3_close(self.raw.replace(core::ptr::null_mut())) };
            return;
        }
        let part = self.parts.borrow_mut().remove(&number);
        // SAFETY: it was in the table, so it is alive, and nobody finds it again.
        unsafe {
            match part {
                Some(Part::Statement(statement)) => _ = ffi::sqlite3_finalize(statement),
                Some(Part::Session(session)) => ffi::sqlite3session_delete(session),
                Some(Part::Backup(backup, copy)) => {
                    ffi::sqlite3_backup_finish(backup);
                    ffi::sqlite3_close(copy);
                }
                None => {}
            }
        }
    }

    fn close_parts(&self, is_meant: fn(Part) -> bool) {
        let parts = self.parts.borrow().clone();
        for (number, part) in parts {
            if is_meant(part) {
                self.close(number);
            }
        }
    }
}

struct Handle(Rc<Connection>, u64);

impl Drop for Handle {
    fn drop(&mut self) {
        DROPPED.with_borrow_mut(|dropped| dropped.push((Rc::clone(&self.0), self.1)));
    }
}

/// Closes what JavaScript has no handle of any more. No operation may be under way.
pub fn close_dropped() {
    for (connection, number) in DROPPED.take() {
        connection.close(number);
    }
}

/// The handle that owns a connection from here on.
pub fn own<'s>(scope: &mut v8::PinScope<'s, '_>, raw: *mut ffi::sqlite3) -> Value<'s> {
    let connection = Connection {
        raw: Cell::new(raw),
        parts: RefCell::default(),
        last_number: Cell::new(WHOLE),
        at_work: RefCell::default(),
        is_sealed: Cell::new(false),
    };
    hold::<_, ROOM>(scope, Handle(Rc::new(connection), WHOLE)).into()
}

/// What an operation asks of its connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// It may be called by a callback, and its callbacks may use the connection.
    Open,
    /// No callback of the connection may call it.
    Outermost,
    /// Nor may its own callbacks use the connection.
    Alone,
}

/// An operation under way. No other one closes its connection or touches its part meanwhile.
pub struct Entered {
    pub connection: Rc<Connection>,
    number: u64,
}

pub fn enter(scope: &v8::PinScope<'_, '_>, handle: Value<'_>, need: Need) -> Result<Entered> {
    let refuse = |why| Err(Failure::State(why));
    // SAFETY: the module passes only handles of this file, and the reference ends before any code runs.
    let Some(handle) = (unsafe { held::<Handle, ROOM>(scope, handle) }) else {
        return refuse("database is not open");
    };
    let (connection, number) = (Rc::clone(&handle.0), handle.1);
    if number == WHOLE && connection.raw.get().is_null() {
        return refuse("database is not open");
    }
    let mut at_work = connection.at_work.borrow_mut();
    if connection.is_sealed.get() || (need != Need::Open && !at_work.is_empty()) {
        return refuse("database is in use: do this after its callback has returned");
    }
    if number != WHOLE && at_work.contains(&number) {
        return refuse("statement is running: prepare another one for its callback");
    }
    at_work.push(number);
    drop(at_work);
    connection.is_sealed.set(need == Need::Alone);
    Ok(Entered { connection, number })
}

impl Drop for Entered {
    fn drop(&mut self) {
        self.connection.at_work.borrow_mut().pop();
        self.connection.is_sealed.set(false);
    }
}

impl Entered {
    /// The connection, which is open if the handle is its own or has a [`Self::part`].
    pub fn database(&self) -> *mut ffi::sqlite3 {
        self.connection.raw.get()
    }

    /// What the handle stands for, until that is closed.
    pub fn part(&self) -> Option<Part> {
        self.connection.parts.borrow().get(&self.number).copied()
    }

    /// The handle of a part that belongs to the connection from here on; without one, it is closed from the start.
    pub fn add<'s>(&self, scope: &mut v8::PinScope<'s, '_>, part: Option<Part>) -> Value<'s> {
        let connection = Rc::clone(&self.connection);
        let number = connection.last_number.get() + 1;
        connection.last_number.set(number);
        connection
            .parts
            .borrow_mut()
            .extend(part.map(|part| (number, part)));
        hold::<_, ROOM>(scope, Handle(connection, number)).into()
    }

    /// Closes what the handle stands for. For operations that are [`Need::Alone`].
    pub fn close(&self) {
        self.connection.close(self.number);
    }

    /// Closes all that may point into the database's pages. For operations that are [`Need::Alone`].
    pub fn close_readers(&self) {
        self.connection
            .close_parts(|part| !matches!(part, Part::Session(_)));
    }

    /// Makes a failure of a code, with the connection's message where that is about the same.
    pub fn check(&self, code: c_int) -> Result<()> {
        if code == ffi::SQLITE_OK {
            return Ok(());
        }
        // SAFETY: the pointer is null once the connection is closed.
        Err(match unsafe { Failure::last_of(self.database()) } {
            last @ Failure::Sqlite(extended, _) if extended & 0xff == code & 0xff => last,
            _ => Failure::of_code(code),
        })
    }
}
