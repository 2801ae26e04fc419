// Functions and classes of modules that need what a sandbox has not: a process, a socket of its own, a thread.

const { refused } = require("internal:unavailable");

/** Members that are there by name, and fail when they are called or made. */
module.exports = (module, names, instead) => {
  const members = {};
  for (const name of names.split(" ")) {
    // A method of an object can be made by `new` as well, as long as it is a plain function.
    members[name] = { [name]: function () {
      throw refused(`${module}.${name}`, instead);
    } }[name];
  }
  return members;
};
