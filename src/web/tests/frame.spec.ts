// What all pages share: size, navigation, redirects, and outages of the control plane.

import { expect, test } from "./support/fixtures";

test("the first page transfers at most 150 KB", async ({ page }) => {
  await page.goto("");
  await expect(page.getByRole("heading", { level: 2 }).first()).toBeVisible();
  await expect(page.locator("[aria-busy=true]")).toHaveCount(0);
  const bytes = await page.evaluate(() =>
    performance
      .getEntries()
      .reduce((sum, entry) => sum + (entry instanceof PerformanceResourceTiming ? entry.transferSize : 0), 0),
  );
  console.log(`first page: ${bytes} bytes`);
  expect(bytes).toBeGreaterThan(10_000);
  expect(bytes).toBeLessThanOrEqual(150_000);
});

test("navigation works with the keyboard, and keeps the mesh and the theme", async ({ page, api }) => {
  await page.goto("zones");
  await expect(page.getByText("is the only zone")).toBeVisible();
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("main")).toBeFocused();
  await page.getByRole("link", { name: "Identity" }).press("Enter");
  await expect(page).toHaveTitle("Identity · Kuma");
  await expect(page.getByRole("main")).toBeFocused();

  await api.put("/meshes/second", { type: "Mesh", name: "second" });
  await page.getByRole("combobox", { name: "Mesh" }).selectOption("second");
  await expect(page.getByText("This mesh has no proxies")).toBeVisible();
  await page.getByLabel("Theme").selectOption("Dark");
  await page.reload();
  await expect(page.getByText("This mesh has no proxies")).toBeVisible();
  await expect(page.locator("body")).toHaveCSS("background-color", "rgb(14, 16, 21)");
  await page.goBack();
  await expect(page.getByText("every proxy has an identity")).toBeVisible();

  await page.setViewportSize({ width: 400, height: 800 });
  await page.getByRole("button", { name: "Menu" }).click();
  await page.getByRole("link", { name: "Zones" }).click();
  await expect(page).toHaveTitle("Zones · Kuma");
  await expect(page.getByRole("navigation", { name: "Main" })).toBeHidden();
});

test("addresses of Kuma's web interface lead to the same resource", async ({ page, api }) => {
  const { items } = await api.get<{ items: [{ name: string; kri: string }] }>("/meshes/default/dataplanes");
  const [{ name, kri }] = items;
  for (const [from, to] of Object.entries({
    [`meshes/default/data-planes/${kri}/overview`]: `proxies/default/${name}`,
    "meshes/default/services/mesh-services/backend/overview": "services/default/MeshService/backend",
    "meshes/default/policies/meshtimeouts": "policies?mesh=default&kind=MeshTimeout",
  })) {
    await page.goto(from);
    await expect(page).toHaveURL(to);
  }
  await page.goto("no/such/page");
  await expect(page).toHaveTitle("Page not found · Kuma");
});

test("a page says that it is stale while the control plane is down", async ({
  page,
  controlPlane,
  allowErrors,
  expectAccessible,
  picture,
}) => {
  allowErrors(/net::ERR_/);
  const { api, kill } = await controlPlane({ KUMA_STORE_TYPE: "memory" });
  await page.goto(`${api}/gui/control-plane`);
  await expect(page.getByText("All resources are in the memory of one process")).toBeVisible();
  const badge = page.getByText("Working", { exact: true });
  const green = await badge.evaluate((element) => getComputedStyle(element).color);

  await kill();
  await expect(page.getByRole("alert")).toContainText("What you see may be out of date");
  await expect(badge).not.toHaveCSS("color", green);
  await expectAccessible();
  await picture("offline");

  await controlPlane({ KUMA_API_SERVER_HTTP_PORT: new URL(api).port });
  await expect(page.getByText("There is only one voting replica")).toBeVisible();
  await expect(page.getByRole("alert")).toBeHidden();
  await expect(badge).toHaveCSS("color", green);
});

test("a link cannot add commands or flags to a copied command", async ({ page }) => {
  await page.goto(`services?name=${encodeURIComponent("--x\\';id\x03")}`);
  await expect(page.getByRole("main")).toContainText(String.raw`kumactl inspect services -- '--x'\\''\'';id '`);
});
