import { connect } from "mcp-v8-client";

export default {
  async test(_controller, env) {
    console.log(`result: ${(await connect(env.URL).run("6 * 7")).text}`);
  },
};
