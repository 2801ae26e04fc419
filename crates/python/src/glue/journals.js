// Keeps a journal file for every SQLite database file that Python writes.
//
// Other programs cannot see Python's locks. With `journal_mode` set to `memory` or `off`, they would take the pages of an
// unfinished transaction for committed data. So both modes select `delete`, and the pragma reports that.

/** @import { EmscriptenModule } from "./host.js" */

/** The indexes of `pAppData` in `sqlite3_vfs`, and of `xFileControl` in `sqlite3_io_methods`. */
const VFS_DATA = 5;
const FILE_CONTROL = 10;
const SQLITE_OK = 0;
const SQLITE_PRAGMA = 19;
const SQLITE_FCNTL_PRAGMA = 14;
const MODES_WITHOUT_FILE = ["memory", "off"];
/** SQLite accepts any prefix of a mode, and this one fits into every argument that it replaces. */
const DELETE_MODE = ["d".charCodeAt(0), 0];

/** @param {EmscriptenModule} module */
export function requireJournalFiles(module) {
  /** @param {number} address @param {number} index */
  const word = (address, index) => module.HEAPU32[(address >>> 2) + index];
  /** @param {number} address @returns {string} */
  const keyword = (address) => module.UTF8ToString(address).toLowerCase();

  /** @param {number} name @param {number} argument */
  const rewritePragma = (name, argument) => {
    const requested = keyword(name) === "journal_mode" && keyword(argument);
    if (requested && MODES_WITHOUT_FILE.some((mode) => mode.startsWith(requested))) module.HEAPU8.set(DELETE_MODE, argument >>> 0);
  };

  const findMethods = module.getWasmTableEntry(word(word(module._sqlite3_vfs_find(0), VFS_DATA), 0));
  const slot = word(findMethods(0, 0), FILE_CONTROL);
  const original = module.getWasmTableEntry(slot);
  /** @param {number} file @param {number} request @param {number} data */
  const fileControl = (file, request, data) => {
    if (request === SQLITE_FCNTL_PRAGMA) rewritePragma(word(data, 1), word(data, 2));
    return original(file, request, data);
  };
  module.setWasmTableEntry(slot, module.convertJsFunctionToWasm(fileControl, "iiii"));

  // A pragma without a schema also applies to attached files, but SQLite shows it only to the main database's file.
  // So a connection without such a file gets an authorizer, which sees every pragma.
  /** @param {number} connection @param {number} action @param {number} name @param {number} argument */
  const authorize = (connection, action, name, argument) => {
    const hasAttachments = action === SQLITE_PRAGMA && module._sqlite3_db_name(connection, 2) !== 0;
    if (hasAttachments) rewritePragma(name, argument);
    return SQLITE_OK;
  };
  const authorizer = module.addFunction(authorize, "iiiiiii");
  /** @param {number} connection */
  const onConnect = (connection) =>
    keyword(module._sqlite3_db_filename(connection, 0)) ? SQLITE_OK : module._sqlite3_set_authorizer(connection, authorizer, connection);
  module._sqlite3_auto_extension(module.addFunction(onConnect, "iiii"));
}
