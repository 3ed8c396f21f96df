// The dry run of a drain, on a global control plane.

import { expect, test } from "./support/fixtures";

test("the page of a zone says whether it can be lost", async ({ page, api, picture, expectAccessible }) => {
  await page.goto("zones/west");
  await page.getByRole("link", { name: "Can it be lost?" }).click();
  await expect(page.getByRole("heading", { name: /west cannot be lost/ })).toBeVisible();
  await expect(page.getByRole("row", { name: /orders@west.*no ready instance elsewhere.*client@east/ })).toBeVisible();
  await expect(page.getByRole("table", { name: "Load" }).getByRole("row", { name: /backend east/ })).toBeVisible();
  await expectAccessible();
  await picture("evacuation");
  await page.goto("zones/east/evacuation");
  await expect(page.getByRole("heading", { name: "Zone east can be lost" })).toBeVisible();
  await expect(page.locator(".answer")).toContainText(/Checked .* in mesh\s+default/);
  expect(await api.kumactl("drain", "zone", "east", "--dry-run")).toContain("Yes: zone east can be lost");
  const spec = { default: { zone: "west" } };
  await api.put("/meshes/default/meshdrains/west", { type: "MeshDrain", mesh: "default", name: "west", spec });
  await expect(page.getByRole("heading", { name: /east cannot be lost/ })).toBeVisible();
  await page.goto("zones");
  await expect(page.getByRole("row", { name: /^west/ })).toContainText("Drained");
});
