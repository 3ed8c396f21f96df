// Measures how long pages take to become interactive and to show their data, with an empty cache.
// `load growth --pages` runs it. See docs/develop/performance.md.
// Usage: node scripts/measure.js ADDRESS [PAGE...]

import { readFile } from "node:fs/promises";
import { chromium } from "@playwright/test";

const RUNS = 3;
const ROUTES = await readFile(new URL("../src/routing/routes.ts", import.meta.url), "utf8");
/** The addresses without parameters. */
const PAGES = [...ROUTES.matchAll(/^ {2}"?([a-z-]*)"?: "\w+/gm)].map(([, path = ""]) => path);

/** Runs in the page. Returns nothing while it is loading. */
function figures() {
  if (!document.querySelector("main h1") || document.querySelector('[aria-busy="true"]')) return;
  const bytes = performance.getEntries().map((it) => (it instanceof PerformanceResourceTiming ? it.transferSize : 0));
  // The HTML is empty, so the first content is painted by scripts that already handle input.
  const [paint] = performance.getEntriesByName("first-contentful-paint");
  return (
    paint && {
      interactiveMs: Math.round(paint.startTime),
      ms: Math.round(performance.now()),
      KB: Math.round(bytes.reduce((sum, it) => sum + it) / 1000),
    }
  );
}

const [address, ...further] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium" });
const page = await browser.newPage();
const devtools = await page.context().newCDPSession(page);
// The first navigation also starts the processes of the browser.
await page.goto(new URL("licenses.txt", address).href);
const medians = [];
for (const path of [...PAGES, ...further]) {
  const runs = [];
  while (runs.length < RUNS) {
    await devtools.send("Network.clearBrowserCache");
    await page.goto(new URL(path, address).href, { waitUntil: "commit" });
    runs.push({ page: `/${path}`, ms: NaN, ...(await (await page.waitForFunction(figures)).jsonValue()) });
    // An error page loads fast too.
    if (!(await page.locator("main .data").count())) console.warn(await page.locator("main").innerText());
  }
  medians.push(runs.sort((a, b) => a.ms - b.ms)[RUNS >> 1]);
}
console.log(JSON.stringify(medians));
await browser.close();
