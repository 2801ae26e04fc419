// Shadowed built-ins, and the diagnosis of packages (worker/src/node/internal/packages/).

declare namespace Prelude {
  interface Host {
    fileOfFunction: (value: unknown) => unknown;
    filesOnStack: () => string;
    namespaceOfModule: (number: number) => object;
    warn: (text: string) => void;
  }

  interface Internal {
    // modules/diagnosis
    checkSocketInterception: (() => void) | undefined;
    describeExports: (address: string) => string | undefined;
    packageHint: (thrown: unknown, stack: string) => string | undefined;
    refusalOfRun: (() => { message: string; packages: string[] } | undefined) | undefined;
    reviewPackageTimers: () => void;

    // run/describe_error
    describeError: (thrown: unknown) => [name: string, message: string, ...rest: unknown[]];

    // run/shadowing
    isConfigurableGlobal: (name: string) => boolean;
    restoreGlobal: (name: string) => void;
    saveGlobal: (name: string) => void;
  }
}
