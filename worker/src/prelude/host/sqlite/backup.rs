//! The copy of a database that is in use, some pages at a time.

use libsqlite3_sys as ffi;

use super::handles::Part;
use super::{Answer, Entered, Failure, Given, database};

/// `(path, source, target)`: the handle of a backup from one schema into one of a file.
pub fn begin<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    let [path, source, target] = [0, 1, 2].map(|at| given.text(scope, at));
    let copy = database::connect(&path, false)?;
    // SAFETY: both connections are open, and nobody else has that to the copy.
    unsafe {
        let backup =
            ffi::sqlite3_backup_init(copy, target.as_ptr(), entered.database(), source.as_ptr());
        if backup.is_null() {
            let failure = Failure::last_of(copy);
            ffi::sqlite3_close(copy);
            return Err(failure);
        }
        Ok(Some(entered.add(scope, Some(Part::Backup(backup, copy)))))
    }
}

/// `(pages)`: copies so many, and gives `[all, remaining]`.
pub fn copy<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    let Some(Part::Backup(backup, _)) = entered.part() else {
        return Err(Failure::State("database was closed during its backup"));
    };
    // SAFETY: the backup is alive.
    let pages = unsafe {
        match ffi::sqlite3_backup_step(backup, given.integer(0)) {
            ffi::SQLITE_OK | ffi::SQLITE_DONE => [
                ffi::sqlite3_backup_pagecount(backup),
                ffi::sqlite3_backup_remaining(backup),
            ],
            code => return Err(Failure::of_code(code)),
        }
    };
    let pages = pages.map(|count| v8::Integer::new(scope, count).into());
    Ok(Some(v8::Array::new_with_elements(scope, &pages).into()))
}
