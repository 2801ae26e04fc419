import { local } from "mcp-v8-client";

export const dynamic = "force-dynamic";

export async function GET() {
  const js = await local();
  try {
    return new Response((await js.run("6 * 7")).text);
  } finally {
    await js.close();
  }
}
