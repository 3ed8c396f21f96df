// What does this machine run, and which policy set this value?

import { expect, test } from "./support/fixtures";
import { maglevPatch, PATCH_PATH } from "./support/propagation";

test("a timeout names the policy that set it, and the one that lost", async ({ page, api }) => {
  const targetRef = { kind: "MeshService", labels: { "kuma.io/display-name": "backend" } };
  const spec = { to: [{ targetRef, default: { http: { requestTimeout: "7s" } } }] };
  await api.put("/meshes/default/meshtimeouts/impatient", {
    type: "MeshTimeout",
    mesh: "default",
    name: "impatient",
    spec,
  });
  await page.goto("proxies/default/client-1?tab=values&service=backend");
  const row = page.getByRole("row", { name: /http.requestTimeout 7s/ });
  await expect(row).toContainText(/impatient.*Overrides\s+0s\s+of\s+mesh-timeout/s);
  await page.getByRole("link", { name: "Envoy configuration" }).click();
  await page.getByLabel("Filter lines").fill('"7s"');
  await expect(page.locator("pre")).toContainText('"timeout": "7s"');
});

test("a proxy that rejects its configuration is not online", async ({ page, api, expectAccessible }) => {
  await page.goto("proxies");
  await expect(page.getByRole("heading", { name: "All 4 proxies are online" })).toBeVisible();
  await api.put(PATCH_PATH, maglevPatch(1000));
  await page.getByRole("button", { name: "Rejecting configuration 3" }).click();
  await expect(page.getByRole("row")).toHaveCount(4);
  await page.getByRole("link", { name: "client-1" }).click();
  await expect(page.getByRole("alert")).toContainText(/prime number.*MeshProxyPatch sticky-sessions/s);
  await expectAccessible();
  expect(api.kumactl("inspect", "proxies", "--status=Online")).not.toContain("client-1");
});
