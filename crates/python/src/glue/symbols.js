// Lets `preloaded.py` load a second copy of a package's extension modules.

/** @import { EmscriptenModule } from "./host.js" */

/**
 * Emscripten has one table of symbols for all libraries, in which the first definition wins. A second copy would thus mix
 * its own variables with the first one's. This removes the symbols that only the libraries under `directory` define.
 * @param {EmscriptenModule} module @param {string} directory
 */
export function forgetSymbols({ GOT, LDSO }, directory) {
  const own = new Set();
  const others = new Set();
  for (const [path, library] of Object.entries(LDSO.loadedLibsByName)) {
    const names = path.startsWith(`${directory}/`) ? own : others;
    for (const name of Object.keys(library.exports)) names.add(name);
  }
  for (const name of own.difference(others)) delete GOT[name];
}
