// Measures how long pages take to become interactive and to show their data, with an empty cache.
// See docs/develop/performance.md.
// Usage: node scripts/measure.js ADDRESS [PAGE...]

import { chromium } from "@playwright/test";

const RUNS = 3;
const PAGES = ["", "changes", "services", "proxies", "policies", "identity", "zones", "control-plane"];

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
console.table(medians);
await browser.close();
