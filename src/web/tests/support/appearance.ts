// Checks and screenshots of a page in both themes and in a narrow window.

import { expect, test, type Page } from "@playwright/test";
import axe from "axe-core";

type Variant = "light" | "dark" | "narrow";

async function inEachVariant(page: Page, visit: (variant: Variant) => Promise<void>) {
  await expect(page.locator("[aria-busy=true]")).toHaveCount(0);
  const size = page.viewportSize();
  await visit("light");
  await page.emulateMedia({ colorScheme: "dark" });
  await visit("dark");
  await page.emulateMedia({ colorScheme: "light" });
  await page.setViewportSize({ width: 400, height: 800 });
  await visit("narrow");
  if (size) await page.setViewportSize(size);
}

export async function expectAccessible(page: Page) {
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  await inEachVariant(page, async (variant) => {
    const overflow = () => page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    await expect.poll(overflow, `horizontal overflow (${variant})`).toBeLessThanOrEqual(0);
    if (variant === "narrow") return;
    // Only colors differ between the themes.
    const runOnly = variant === "dark" ? ["color-contrast", "link-in-text-block"] : undefined;
    const options = JSON.stringify({ runOnly, preload: false, resultTypes: ["violations"] });
    const violations = await page.evaluate<axe.Result[]>(`axe.run(${options}).then((result) => result.violations)`);
    const found = violations.flatMap(({ id, nodes }) =>
      nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`),
    );
    expect(found, `violations of axe (${variant})`).toEqual([]);
  });
}

export async function picture(page: Page, name: string, { manual = false } = {}) {
  await inEachVariant(page, async (variant) => {
    // Hiding the caret needs an inline style.
    const options = { caret: "initial" } as const;
    await page.screenshot({ ...options, path: test.info().outputPath(`${name}-${variant}.png`), fullPage: true });
    if (manual && variant === "light" && process.env.UPDATE_EXPECT === "1") {
      await page.screenshot({ ...options, path: `../../docs/images/web-${name}.png` });
    }
  });
}
