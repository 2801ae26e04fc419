// node watch_page.mjs FIXTURE URL [TEXT SCREENSHOT]
// Prints the page's heading. With TEXT, waits until the heading has that text, and prints whether the page was reloaded.

import { createRequire } from "node:module";

const [fixture, url, text, screenshot] = process.argv.slice(2);
const { chromium } = createRequire(`${fixture}/`)("playwright-core");
const browser = await chromium.launch({ executablePath: "/usr/bin/chromium", args: ["--disable-gpu"] });
const page = await browser.newPage({ viewport: { width: 640, height: 240 } });
page.setDefaultTimeout(180_000);
// Vite logs "[vite] connected." and Next.js "[HMR] connected". An earlier edit would be missed.
const connected = text && page.waitForEvent("console", (message) => /\] connected/.test(message.text()));
await page.goto(url);
await connected;
await page.evaluate("globalThis.isFirstLoad = true");
console.log(await page.locator("h1").textContent());
if (text) {
  await page.getByRole("heading", { name: text }).waitFor();
  await page.screenshot({ path: screenshot });
  console.log((await page.evaluate("globalThis.isFirstLoad")) ? "updated" : "reloaded");
}
await browser.close();
