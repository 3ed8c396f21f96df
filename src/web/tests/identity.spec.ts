// What expires when, and who trusts whom?

import { readFileSync } from "node:fs";
import { expect, test } from "./support/fixtures";

test("the page lists credentials and trust, and reports an expired CA", async ({
  page,
  api,
  expectAccessible,
  picture,
}) => {
  await page.goto("identity");
  await expect(page.getByText("Nothing needs renewal")).toBeVisible();
  for (const name of ["Workload certificate", "Dataplane token", "Mesh CA", "Control plane CA"]) {
    await expect(page.getByRole("row", { name })).toContainText("Valid");
  }
  await expect(page.getByRole("row", { name: "spiffe://default." })).toContainText("All proxies");
  await picture("identity");

  const value = readFileSync("tests/support/expired-ca.pem", "utf8");
  const spec = { trustDomain: "partner.example", caBundles: [{ type: "Pem", pem: { value } }] };
  await api.put("/meshes/default/meshtrusts/partner", { type: "MeshTrust", mesh: "default", name: "partner", spec });
  await expect(page.getByRole("heading", { name: "A trusted CA expired" })).toBeVisible();
  await expect(page.getByRole("row", { name: "Expired" }).getByRole("link")).toHaveText("MeshTrust partner");
  expect(api.kumactl("inspect", "identity", "-m", "default")).toMatch(/trusted CA +Expired .* partner/);
  await expectAccessible();
});
