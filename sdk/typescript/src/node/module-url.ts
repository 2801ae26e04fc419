// The only use of `import.meta`, which CommonJS lacks. scripts/build.mjs replaces this file in the CommonJS build.

/** The URL of the library or of the bundle that contains it. It is undefined in a CommonJS bundle. */
export function moduleUrl(): string | undefined {
  // esbuild warns about `import.meta` in a CommonJS bundle unless it is in a `try` block.
  try {
    return import.meta.url;
  } catch {
    return undefined;
  }
}
