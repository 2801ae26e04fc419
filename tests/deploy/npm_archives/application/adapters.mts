import { local } from "mcp-v8-client";
import * as ai from "mcp-v8-client/ai";
import * as langchain from "mcp-v8-client/langchain";

local().then(async (js) => {
  const session = await js.session();
  const { run_js } = await ai.codeTools(session);
  const [tool] = await langchain.codeTools(session);
  // @ts-expect-error
  run_js.missing;
  // @ts-expect-error
  tool.missing;
  console.log("execute" in run_js, tool.name);
  await js.close();
});
