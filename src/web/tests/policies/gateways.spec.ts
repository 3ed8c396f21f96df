// What does a gateway serve, and what happens to a URL?

import { expect, test } from "../support/fixtures";

test("a gateway lists its routes and instances, and explains a URL", async ({ page, expectAccessible, picture }) => {
  await page.goto("policies/default/MeshGateway/edge");
  await expect(page.getByRole("row", { name: /edge-1 Online/ })).toBeVisible();
  const listener = await page.getByRole("cell", { name: "http://*" }).innerText();
  await expectAccessible();
  await picture("gateway");
  await page.getByRole("link", { name: "Explain a request" }).click();
  await page.getByLabel("From", { exact: true }).clear();
  await page.getByLabel("To", { exact: true }).fill(listener.replace("*", "shop.test"));
  await page.getByRole("button", { name: "Explain", exact: true }).click();
  await expect(page.getByRole("dialog")).toContainText(/is allowed.*accepts HTTP.*orders/s);
  await page.keyboard.press("Escape");
  await page.getByRole("link", { name: "Add a route" }).click();
  await expect(page.getByRole("heading", { name: "New MeshHTTPRoute" })).toBeVisible();
});
