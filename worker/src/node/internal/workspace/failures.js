// Why a call on files fails. The workspace throws these constants, which cost no stack trace: many calls ask for what
// is not there. `fs/errors` makes errors of them, as Node has them.

const { ObjectFreeze } = internal.primordials;

/**
 * @typedef {{ code: string, errno: number, text: string }} Failure
 */

/** @returns {Failure} */
const failure = (code, errno, text) => ObjectFreeze({ code, errno: -errno, text });

exports.EPERM = failure("EPERM", 1, "operation not permitted");
exports.ENOENT = failure("ENOENT", 2, "no such file or directory");
exports.EIO = failure("EIO", 5, "i/o error");
exports.EBADF = failure("EBADF", 9, "bad file descriptor");
exports.EACCES = failure("EACCES", 13, "permission denied");
exports.EBUSY = failure("EBUSY", 16, "resource busy or locked");
exports.EEXIST = failure("EEXIST", 17, "file already exists");
exports.EXDEV = failure("EXDEV", 18, "cross-device link not permitted");
exports.ENOTDIR = failure("ENOTDIR", 20, "not a directory");
exports.EISDIR = failure("EISDIR", 21, "illegal operation on a directory");
exports.EINVAL = failure("EINVAL", 22, "invalid argument");
exports.EMFILE = failure("EMFILE", 24, "too many open files");
exports.EFBIG = failure("EFBIG", 27, "file too large");
exports.ENOSPC = failure("ENOSPC", 28, "no space left on device");
exports.EROFS = failure("EROFS", 30, "read-only file system");
exports.ENAMETOOLONG = failure("ENAMETOOLONG", 36, "name too long");
exports.ENOTEMPTY = failure("ENOTEMPTY", 39, "directory not empty");
exports.ELOOP = failure("ELOOP", 40, "too many symbolic links encountered");
exports.EILSEQ = failure("EILSEQ", 84, "illegal byte sequence");

/** The same with a reason. @param {Failure} plain @param {string} why */
const because = ({ code, errno, text }, why) => failure(code, -errno, `${text} (${why})`);
exports.because = because;

/** No space left; `why` names the limit. */
exports.noSpace = (why) => because(exports.ENOSPC, why);

/** The failure that the node tells of. @param {{ code: string, message: string }} error */
exports.toldBy = ({ code, message }) => {
  const plain = exports[code] ?? exports.EIO;
  return message === "" ? plain : because(plain, message);
};
