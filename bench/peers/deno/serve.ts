// Runs each request's body as a function in a fresh worker, or in this isolate at /eval.

const AsyncFunction = (async () => {}).constructor as new (code: string) => () => Promise<unknown>;

async function runInWorker(code: string): Promise<unknown> {
  const source = `self.onmessage=async()=>{ const r=await (async()=>{${code}})(); self.postMessage(r); }`;
  const url = URL.createObjectURL(new Blob([source], { type: "application/javascript" }));
  const worker = new Worker(url, { type: "module", deno: { permissions: "none" } });
  const result = await new Promise((resolve, reject) => {
    worker.onmessage = (event) => resolve(event.data);
    worker.onerror = (event) => reject(event.message);
    worker.postMessage(1);
  });
  worker.terminate();
  return result;
}

Deno.serve({ port: 8124, hostname: "127.0.0.1", onListen() {} }, async (request: Request): Promise<Response> => {
  const code = await request.text();
  const result = new URL(request.url).pathname === "/eval" ? new AsyncFunction(code)() : runInWorker(code);
  return Response.json({ r: await result });
});
