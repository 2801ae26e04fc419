import { CodeTool, type CodeToolOptions, decidesOwnApprovals } from "./code-tool.ts";
import { type Definition, fetchDefinition } from "./description.ts";
import { checkContents, keyHeader, segment, withKey } from "./encoding.ts";
import { ConflictError } from "./errors.ts";
import type { KeptProcess } from "./records.ts";
import { Runner } from "./runner.ts";
import { declarations, mergeTools, refuseApprovalOption, type Tools } from "./tools.ts";
import type { Query, Transport } from "./transport.ts";
import type { Commit, Contents, FileInfo, SessionInfo, SessionLanguage, SessionOptions } from "./types.ts";

const WORKSPACE = "/workspace";

export interface ForwardOptions {
  /** The default is a free port. */
  local_port?: number;
  /** Receives the reason why a connection was reset. The default prints a warning. */
  on_error?: (error: Error) => void;
}

/** A local port that leads to a port of a session. */
export interface Forward {
  readonly port: number;
  readonly url: string;
  /** Stops listening, and resets the open connections. */
  close(): Promise<void>;
}

/** A handle to a session. Once the session is deleted, operations throw `NotFoundError`, even if its name is reused. */
export class Session extends Runner {
  readonly name: string;
  readonly id: string;
  readonly files: Files;
  readonly #path: string;

  constructor(transport: Transport, { name, session_id, warnings = [] }: SessionInfo, tools?: Tools, language?: SessionLanguage) {
    super(transport, { session: name, session_id }, tools, language);
    this.name = name;
    this.id = session_id;
    this.#path = `/api/sessions/${segment(name)}`;
    this.files = new Files(transport, this.#path, session_id);
    for (const warning of warnings) console.warn(`mcp-v8: session ${name}: ${warning}`);
  }

  info(): Promise<SessionInfo> {
    return this.transport.get(this.#path, { session_id: this.id });
  }

  /** Returns the tool with which a model runs code in this session. */
  async codeTool(options: CodeToolOptions = {}): Promise<CodeTool> {
    refuseApprovalOption(options);
    const definition = await this.#definition(options);
    const can_decide = !definition.needs_task || Boolean(options.approver) || (await decidesOwnApprovals(this.transport));
    return new CodeTool(this.transport, this, { ...definition, can_decide }, options);
  }

  /** Tells a model what code can do in this session. */
  async describe(): Promise<string> {
    return (await this.#definition({})).description;
  }

  /** Copies the session as it is now, or as it was after `commit` runs. The fork has the same tools and language. */
  async fork(name?: string, options: SessionOptions & { commit?: number } = {}): Promise<Session & Pick<this, "language">> {
    const fields = withKey({ name, from: this.name, from_session_id: this.id, ...options });
    return new Session(this.transport, await this.transport.post("/api/sessions", fields), this.tools, this.language);
  }

  /** Lists the session's runs, newest first. */
  history(): AsyncIterable<Commit> {
    return this.transport.pages(`${this.#path}/log`, "commits", { session_id: this.id });
  }

  /** Returns to the state after a number of runs, or to a heap. -1 undoes the last run. */
  async reset(to: number | string): Promise<void> {
    const target = typeof to === "number" ? { commit: to } : { heap: to };
    // A repeat would discard the runs that other clients have made meanwhile.
    await this.transport.post(`${this.#path}/reset`, target, { query: { session_id: this.id }, repeatable: false });
  }

  /** Lists the processes that `keep_processes` has left running. */
  async processes(): Promise<KeptProcess[]> {
    return (await this.transport.get<{ processes: KeptProcess[] }>(`${this.#path}/processes`, { session_id: this.id })).processes;
  }

  /** Forwards a local port to a server in the session, until the result is closed. Needs `node:net`. */
  async forward(port: number, options: ForwardOptions = {}): Promise<Forward> {
    if (!(Number.isInteger(port) && port > 0 && port < 65536)) throw new RangeError("the port must be an integer from 1 to 65535");
    const { startForward } = await import("./node/forward.ts");
    if (!startForward) throw new TypeError("forward() needs node:net; in a browser, run `mcp-v8 session forward` instead");
    // Throws for a refused key, a deleted session, or a node that cannot forward.
    await this.processes();
    const route = `${this.#path}/ports/${port}?session_id=${this.id}`;
    return startForward((attempt) => this.transport.withEndpoint(route, attempt), options);
  }

  delete(): Promise<void> {
    return this.transport.delete(this.#path, { session_id: this.id });
  }

  #definition({ limits, tools }: CodeToolOptions): Promise<Definition> {
    const fields = { ...limits, language: this.language, session: this.name, session_id: this.id };
    return fetchDefinition(this.transport, fields, declarations(mergeTools(this.tools, tools ?? {})));
  }
}

/** A handle whose language is known to be Python, so that the types of the adapters have `run_python`. */
export type PythonSession = Session & { readonly language: "python" };

/** A session's files. Paths are relative to /workspace, and failures have `problem.errno`. */
export class Files {
  readonly #transport: Transport;
  readonly #route: string;
  readonly #sessionId: string;

  constructor(transport: Transport, route: string, sessionId: string) {
    this.#transport = transport;
    this.#route = route;
    this.#sessionId = sessionId;
  }

  async read(path: string): Promise<Uint8Array> {
    const response = await this.#request("GET", path);
    if (!isFile(response)) throw new ConflictError({ code: "file_conflict", errno: "EISDIR", detail: `${path} is a directory` });
    return new Uint8Array(await response.arrayBuffer());
  }

  /** Creates or replaces a file, and creates its parent directories. */
  async write(path: string, data: Contents): Promise<void> {
    await this.#request("PUT", path, {}, data);
  }

  async list(path = WORKSPACE, options: { recursive?: boolean } = {}): Promise<FileInfo[]> {
    const response = await this.#request("GET", path, options);
    if (isFile(response)) throw new ConflictError({ code: "file_conflict", errno: "ENOTDIR", detail: `${path} is not a directory` });
    return (await response.json()).entries;
  }

  /** Deletes a file, or a directory with its contents. */
  async remove(path: string): Promise<void> {
    await this.#request("DELETE", path);
  }

  /** Creates a directory and its parents, unless they exist. */
  async mkdir(path: string): Promise<void> {
    const route = `${this.#route}/directories/${segment(absolute(path))}`;
    await this.#transport.request("PUT", route, { headers: keyHeader(), query: { session_id: this.#sessionId } });
  }

  /** Moves or renames a file or a directory, and creates the parents of `destination`, which includes the new name. */
  async move(source: string, destination: string, options: { overwrite?: boolean } = {}): Promise<void> {
    const json = { source: absolute(source), destination: absolute(destination), ...options };
    await this.#transport.request("POST", `${this.#route}/move`, { json, headers: keyHeader(), query: { session_id: this.#sessionId } });
  }

  /** Returns a directory as a tar archive. */
  async pack(directory = WORKSPACE): Promise<Uint8Array> {
    const response = await this.#request("GET", directory, { format: "tar" });
    return new Uint8Array(await response.arrayBuffer());
  }

  /** Extracts a tar archive, which may be gzipped, in one commit. */
  async unpack(archive: Uint8Array, directory = WORKSPACE): Promise<void> {
    await this.#request("PUT", directory, { format: "tar" }, archive);
  }

  #request(method: string, path: string, query?: Query, data?: Contents | Blob): Promise<Response> {
    const route = `${this.#route}/files/${segment(absolute(path))}`;
    // `fetch` would send any other value as text, such as "[object Object]".
    const body = method === "PUT" && !(data instanceof Blob) ? checkContents(data, path) : data;
    const headers = method === "GET" ? {} : keyHeader();
    return this.#transport.request(method, route, { body, headers, query: { session_id: this.#sessionId, ...query } });
  }
}

function absolute(path: string): string {
  if (!path) throw new TypeError("the path is empty");
  const names = (path.startsWith("/") ? path : `${WORKSPACE}/${path}`).split("/");
  return `/${names.filter((name) => name !== "" && name !== ".").join("/")}`;
}

function isFile(response: Response): boolean {
  // A listing and a JSON file have the same content type.
  return response.headers.has("Last-Modified");
}
