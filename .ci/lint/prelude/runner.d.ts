// What the module loader and node:test use.

declare namespace Prelude {
  interface Host {
    compileCommonJs: (path: string, text: string) => Function;
    functionScopes: (source: string, ...texts: string[]) => (string[][] | undefined)[];
    /** Maps the `path:line:column` positions in `text` from generated JavaScript to TypeScript. */
    mapSourcePositions: (text: string) => string;
    stripTypes: (path: string, text: string, jsx?: object) => string;
  }

  interface Internal {
    console: Pick<Console, "error" | "log">;
    inspectHooks: ((value: any) => unknown)[];
    modules: any;
    shownAs: (pairs: unknown[], isMap?: boolean, hasJson?: boolean, skip?: (key: PropertyKey) => boolean) => unknown;
  }
}
