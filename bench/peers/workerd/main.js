// Runs each request's body as a function in a fresh isolate, or in this isolate at /eval.

/**
 * @typedef {object} Bindings
 * @property {{ eval(code: string): unknown }} UNSAFE
 * @property {{ load(worker: object): { getEntrypoint(): { fetch: typeof fetch } } }} LOADER
 */

export default {
  /**
   * @param {Request} request
   * @param {Bindings} env
   * @returns {Promise<Response>}
   */
  async fetch(request, env) {
    const code = await request.text();
    if (new URL(request.url).pathname === "/eval") return Response.json({ r: env.UNSAFE.eval(`(()=>{${code}})()`) });
    const main = `export default { async fetch() { const r = await (async()=>{${code}})(); return Response.json({r}); } }`;
    // bench/net removes the last property, to allow network access.
    const worker = env.LOADER.load({ compatibilityDate: "2026-10-01", mainModule: "m.js", modules: { "m.js": main }, globalOutbound: null });
    return worker.getEntrypoint().fetch("http://x/");
  },
};
