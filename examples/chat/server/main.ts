// The HTTP server, for one user on this machine.

import { serve } from "@hono/node-server";
import { serveStatic } from "@hono/node-server/serve-static";
import { createUIMessageStream, createUIMessageStreamResponse } from "ai";
import { Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { csrf } from "hono/csrf";
import { secureHeaders } from "hono/secure-headers";
import { z } from "zod";
import { respond } from "./assistant.ts";
import { addDecision, addPrompt, rewind, session } from "./conversation.ts";
import { load } from "./history.ts";
import { model } from "./model.ts";
import { ChatRequest } from "./protocol.ts";

/** Requests take turns, so that two tabs cannot overwrite each other's changes. */
const exclusively = async <T>(job: () => Promise<T>) => await navigator.locks.request("conversation", job);

const app = new Hono();

// There is no login, so other websites must not reach the server through a form, a frame or DNS rebinding.
app.use(csrf(), secureHeaders(), async (c, next) =>
  ["127.0.0.1", "localhost"].includes(new URL(c.req.url).hostname) ? next() : c.text("Unknown host. Use 127.0.0.1.", 403),
);
app.use(bodyLimit({ maxSize: 2 << 20, onError: (c) => c.text("The request exceeds 2 MiB. Upload a smaller file.", 413) }));

app.post("/api/chat", async (c) => {
  const { data: request, error } = ChatRequest.safeParse(await c.req.json().catch(() => undefined));
  if (error) return c.text(z.prettifyError(error), 400);
  const { signal } = c.req.raw;
  const stream = createUIMessageStream({
    execute: ({ writer }) =>
      exclusively(async () => {
        await (request.type === "prompt" ? addPrompt(request) : addDecision(request));
        for await (const chunk of respond(session, signal)) writer.write(chunk);
      }),
    onError: String,
  });
  return createUIMessageStreamResponse({ stream });
});
app.get("/api/messages", async (c) => c.json(await exclusively(load)));
app.post("/api/messages/:id/rewind", async (c) => c.json(await exclusively(() => rewind(c.req.param("id")))));
app.use(serveStatic({ root: "dist" }));

serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(process.env.PORT || 3000) }, ({ address, port }) =>
  console.log(`Open http://${address}:${port} (model: ${model.modelId})`),
);
