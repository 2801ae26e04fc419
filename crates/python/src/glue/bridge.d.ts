// The parts of the worker, Pyodide and Emscripten that bridge.js and its modules use.

declare namespace Bridge {
  interface Abortable {
    signal: AbortSignal;
  }

  interface Host {
    /** The original globals, which the session's JavaScript may have replaced. */
    builtins: {
      sleep(time: number | string, options: Abortable): Promise<void>;
      signal(name: string, options: Abortable): Promise<unknown>;
      fetch: typeof fetch;
      setTimeout: typeof setTimeout;
      clearTimeout: typeof clearTimeout;
    };
    /** Starts work that is clean-up if the running Python code is. Engines up to 0.7.0 lack this. */
    callWithOrigin?<T>(start: () => T): T;
    /** Reports calls that nothing waits for. Engines up to 0.7.0 lack this. */
    races?: { abandon(id: number): void; newestId(): number };
    /** What cryptography does with placeholders. `state` changes with the secrets. Engines up to 0.7.0 lack this. */
    secrets?: {
      state(): { announced?: { name: string; prefix: string; placeholder: string }[] } | undefined;
      rules(): { describePatterns(): string; refusePlaceholders(data: string): void; isSecretKey(key: Uint8Array): boolean } | undefined;
    };
    /** The node's TCP connections. Engines up to 0.6.0 lack this. */
    sockets?(): {
      routeOf(name: string, port: number): string | undefined;
      resolve(name: string): string | undefined;
      open(name: string, port: number): object;
    };
    /** Appends to the run's output without adding a line break. */
    write(fd: 1 | 2, text: string): void;
    tools(): {
      /** Resolves to the JSON of the `CallToolResult`. */
      callTool(name: string, values: unknown, options: Abortable): Promise<string>;
      globals: {
        tools: Record<string, object>;
        searchTools(query: string, options: Abortable & { limit?: number }): Promise<unknown>;
        ALL_TOOLS: string[];
      };
    };
  }

  interface Pyodide {
    _module: EmscriptenModule;
    registerJsModule(name: string, module: object): void;
    setInterruptBuffer(buffer: object | undefined): void;
    pyimport(name: string): any;
  }

  interface EmscriptenModule {
    ERRNO_CODES: Record<string, number>;
    HEAP32: Int32Array;
    HEAP64: BigInt64Array;
    HEAPU8: Uint8Array;
    HEAPU32: Uint32Array;
    SYSCALLS: { getStr(address: number): string };
    /** loader.js calls this before each fcntl(2). */
    onFileControl?(fd: number, command: number, argumentsAddress: number): void;
    /** The address of C's `tzname`. */
    _tzname: number;
    stringToNewUTF8(text: string): number;
    UTF8ToString(address: number): string;
    mmapAlloc(length: number): number;
    FS: {
      ErrnoError: new (errno: number) => { errno: number };
      FSNode: new (parent: FileNode, name: string, mode: number, device: number) => FileNode;
      root: FileNode & { contents: Record<string, FileNode> };
      streams: (FileStream | null)[];
      filesystems: { MEMFS: { ops_table: Record<string, { node: NodeOperations }> } };
      chdir(path: string): void;
      cwd(): string;
      write(stream: FileStream | null, bytes: Uint8Array, offset: number, length: number): number;
      closeStream(fd: number | null): void;
      getPath(node: FileNode): string;
      hashAddNode(node: FileNode): void;
      isDir(mode: number): boolean;
      isFile(mode: number): boolean;
      isLink(mode: number): boolean;
      lookupNode(parent: FileNode, name: string): FileNode;
      mayDelete(parent: FileNode, name: string, isDirectory: boolean): number;
      mknod(path: string, mode: number, device: number): FileNode;
      open(path: string, flags: number, mode: number): FileStream;
      rmdir(path: string): void;
      symlink(target: string, path: string): void;
      write(stream: FileStream | null, bytes: Uint8Array, offset: number, length: number): number;
    };
  }

  interface FileNode {
    parent: FileNode;
    name: string;
    mode: number;
    mount: object;
    mounted: { root: FileNode } | null;
    node_ops: NodeOperations;
    isNew?: boolean;
  }

  interface FileStream {
    /** Null once the stream is closed. */
    fd: number | null;
    flags: number;
    node: FileNode;
    path: string;
    position: number;
    stream_ops: StreamOperations;
    /** Common to a stream and its duplicates. `descriptor` belongs to `node:fs`. */
    shared: { descriptor: number; references: number; isOutdated?: boolean };
  }

  interface Attributes {
    mode?: number;
    size?: number;
    atime?: number | null;
    mtime?: number | null;
  }

  interface NodeOperations {
    lookup(parent: FileNode, name: string): FileNode;
    getattr(node: FileNode): object;
    setattr(node: FileNode, attributes: Attributes): void;
    mknod(parent: FileNode, name: string, mode: number): FileNode;
    rename(node: FileNode, parent: FileNode, name: string): void;
    unlink(parent: FileNode, name: string): void;
    rmdir(parent: FileNode, name: string): void;
    readdir(node: FileNode): string[];
    symlink(parent: FileNode, name: string, target: string): void;
    readlink(node: FileNode): string;
    statfs(path: string): object;
  }

  interface StreamOperations {
    open(stream: FileStream): void;
    dup(stream: FileStream): void;
    close(stream: FileStream): void;
    getattr(stream: FileStream): object;
    setattr(stream: FileStream, attributes: Attributes): void;
    read(stream: FileStream, view: ArrayBufferView, offset: number, length: number, position: number): number;
    write(stream: FileStream, view: ArrayBufferView, offset: number, length: number, position: number): number;
    llseek(stream: FileStream, offset: number, whence: number): number;
    fsync(stream: FileStream): number;
    mmap(stream: FileStream, length: number, position: number, protection: number, flags: number): { ptr: number; allocated: boolean };
    msync(stream: FileStream, view: ArrayBufferView, position: number, length: number): number;
  }
}
