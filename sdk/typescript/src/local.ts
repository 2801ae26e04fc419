import { Client } from "./client.ts";
import { Transport } from "./transport.ts";

export interface LocalOptions {
  /** The server's executable. The default is `mcp-v8` in `PATH`, or else the one in the installed npm package for this platform. */
  binary?: string;
  /** Variables for the node, in addition to this process's, of which it gets all but `MCP_V8_*`. */
  env?: Record<string, string>;
  /** Any other option is a flag, as in `allow_commands: true`. */
  [setting: string]: string | number | boolean | readonly string[] | Record<string, string> | undefined;
}

/** Starts a private node on Linux, or shares the one that runs in `directory`. Without a directory, the data is temporary. */
export async function local(directory?: string, options: LocalOptions = {}): Promise<Client> {
  if (directory !== undefined && typeof directory !== "string") {
    throw new TypeError("the directory must be a string; for temporary data with options, call local(undefined, options)");
  }
  // Only this import needs Node.js modules, so the rest of the library also loads without them.
  const { openNode } = await import("./node/local-node.ts");
  const node = await openNode(directory || undefined, options);
  return new Client(new Transport([node.url], {}, node));
}
