// The pages Now and Changes on a global control plane.

import { expect, test } from "./support/fixtures";
import { whileFrozen } from "./support/mesh";
import { changePage, maglevPatch, PATCH_PATH } from "./support/propagation";

test("a rollout is shown by zone, and is rolled back in all", async ({ page, api, expectAccessible, picture }) => {
  await page.goto("");
  await api.put(PATCH_PATH, maglevPatch(1000));
  const finding = page.getByRole("region").filter({ hasText: "RejectedByEnvoy" });
  // Each zone has an entry of its own until both have found the cause.
  await finding.getByRole("link", { name: "Created MeshProxyPatch" }).first().click();
  await expect(page.getByRole("heading", { name: "proxies rejected this change" })).toBeVisible();
  await expect(page.getByRole("slider", { name: "Zone" })).toHaveCount(2);
  await expect(page.getByText("Caused by MeshProxyPatch sticky-sessions")).toBeVisible();
  await picture("rollout", { manual: true });
  await page.getByRole("button", { name: "Table" }).click();
  await expectAccessible();
  await page.getByRole("button", { name: "Roll back" }).click();
  await page.getByRole("button", { name: "Delete sticky-sessions" }).click();
  await expect(page.getByRole("heading", { name: "Everywhere" })).toBeVisible();
});

test("a silent zone is named, and hides nothing of the others", async ({ page, api, mesh, picture }) => {
  await whileFrozen(mesh.controlPlanes.at(-1), async () => {
    await page.goto("");
    await expect(page.getByText("This is partial")).toBeVisible();
    await expect(page.getByText("ZoneOffline")).toBeVisible();
    await picture("silent-zone");
    await page.goto(changePage(await api.put(PATCH_PATH, maglevPatch(1009))));
    await expect(page.getByRole("heading", { name: "It is unknown whether this change is everywhere" })).toBeVisible();
    await expect(page.getByRole("slider", { name: "Zone" })).toHaveCount(1);
  });
  await expect(page.getByRole("heading", { name: "Everywhere:" })).toBeVisible({ timeout: 60_000 });
});
