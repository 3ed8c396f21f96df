// Why does orders get 403 from backend, and who may call whom?

import type { Schema } from "../src/api/client";
import { expect, test } from "./support/fixtures";

const PERMISSIONS = "/meshes/default/meshtrafficpermissions";

test("a denied call leads to its explanation, and to the permission that lets it pass", async ({
  page,
  api,
  expectAccessible,
}) => {
  await page.goto("services");
  const row = page.getByRole("row", { name: /^backend/ });
  // Errors from the start of the mesh may still be in the window.
  await expect(row).toContainText(/Calls denied.*req\/s.*%.*ms/s, { timeout: 50_000 });
  await page.getByRole("link", { name: "Graph" }).click();
  await page.getByRole("link", { name: /^backend, .*denied$/ }).click();
  await expect(page.getByRole("heading", { name: /^Calls (from orders )?to backend are denied/ })).toBeVisible();
  await expect(page.getByRole("link", { name: /^client to backend: .*allowed by client-to-backend/ })).toBeVisible();
  await expect(page.getByRole("figure", { name: /^(Calls|Failures|Latency)/ }).locator("canvas")).toHaveCount(3);
  await page.getByRole("button", { name: "24 hours" }).click();
  await expect(page.getByRole("heading", { name: "The last 24 hours" })).toBeVisible();
  await expect(page.getByRole("figure", { name: /^Calls/ })).toContainText(/at \d\d:(00|15|30|45).*Calls\s+\d/s);
  await expect(page.getByRole("table", { name: "Instances" })).toContainText(/backend-1.*denied/s);
  await expect(page.getByRole("table", { name: "Recent failed calls" })).toContainText(/GET \/.*403/s);
  await expectAccessible();

  const edge = page.getByRole("link", { name: /^orders to backend:/ });
  const position = await edge.locator("g").getAttribute("transform");
  await edge.press("Enter");
  const dialog = page.getByRole("dialog");
  await expect(dialog).toContainText("no MeshTrafficPermission allows the caller");
  await dialog.getByRole("button", { name: "Preview the permission" }).click();
  await expect(dialog).toContainText(/orders may now send some requests to backend/);
  await expect(dialog.locator("pre", { hasText: "targetRef" })).toContainText(/method: GET.*path:.*Exact.*value: \//s);
  const name = /name: (\S+)/.exec(await dialog.locator("pre", { hasText: "targetRef" }).innerText())?.[1];
  await api.restoreLater(`${PERMISSIONS}/${name}`);
  await dialog.getByRole("button", { name: "Save the permission" }).click();
  await expect(dialog.getByRole("heading", { name: /is allowed, but recent calls were denied/ })).toBeVisible();
  await page.keyboard.press("Escape");
  await expect(page.getByRole("group", { name: "Changes" }).getByRole("link", { name }).first()).toHaveAttribute(
    "href",
    /changes\/\d+/,
  );
  await expect(edge).toHaveAccessibleName(/req\/s.* partly allowed/);
  await expect(edge.locator("g")).toHaveAttribute("transform", position ?? "");
});

test("a rule that denies is linked instead of a permission", async ({ page, api, expectAccessible }) => {
  const { dataplane } = await api.get<Schema<"DataplaneExplanation">>("/meshes/default/dataplanes/orders/_explain");
  const spec = { rules: [{ default: { deny: [{ spiffeID: { type: "Exact", value: dataplane.spiffeId } }] } }] };
  await api.put(`${PERMISSIONS}/quarantine`, {
    type: "MeshTrafficPermission",
    mesh: "default",
    name: "quarantine",
    spec,
  });
  await page.goto("services?explain=request&to=backend");
  await page.getByLabel("From").fill("orders");
  await page.keyboard.press("Enter");
  const remedy = page.getByRole("status").filter({ hasText: "another permission would not help" });
  await expect(remedy.getByRole("link", { name: "quarantine" })).toBeVisible();
  await expect(page.getByRole("button", { name: "Preview the permission" })).toHaveCount(0);
  await expectAccessible();
  expect(api.kumactl("inspect", "service", "backend")).toMatch(/orders .* Denied\s+.*quarantine/);
});

test("unknown traffic is no success, and breaks no page", async ({ page, allowErrors }) => {
  allowErrors(/403.*_traffic/);
  await page.route(/_traffic/, (route) => route.fulfill({ status: 403, json: {} }));
  const json: object = { findings: [], complete: true, connectedProxies: 3 };
  await page.route(/\/check\?/, (route) => route.fulfill({ json }));
  await page.goto("");
  await expect(page.getByRole("heading", { name: "It is not known whether all calls succeed" })).toBeVisible();
  Object.assign(json, { traffic: { callsPerSecond: 8, failuresPerSecond: 0 } });
  await page.reload();
  await expect(page.locator(".answer")).toContainText(/No problems found.*Of 8 calls a second, none fail/s);
  await page.getByRole("link", { name: "Services", exact: true }).click();
  await page.getByRole("link", { name: "backend", exact: true }).click();
  await expect(page.getByRole("table", { name: "Possible callers" })).toBeVisible();
  await expect(page.getByText("You do not have permission to view statistics")).toBeVisible();
  await expect(page.locator(".answer")).toHaveAttribute("data-tone", "neutral");
});

test("audit mode names the callers that would be denied", async ({ page, api, expectAccessible }) => {
  const { dataplane } = await api.get<Schema<"DataplaneExplanation">>("/meshes/default/dataplanes/orders/_explain");
  const spec = {
    rules: [{ default: { allowWithShadowDeny: [{ spiffeID: { type: "Exact", value: dataplane.spiffeId } }] } }],
  };
  await api.put(`${PERMISSIONS}/audit`, { type: "MeshTrafficPermission", mesh: "default", name: "audit", spec });
  await page.goto("services");
  await expect(page.getByText(`${dataplane.spiffeId} last called backend`)).toBeVisible({ timeout: 30_000 });
  await expectAccessible();
});

test("findings are grouped by their root cause, also after their end", async ({ page, expectAccessible }) => {
  const finding = (id: string, message: string): Schema<"Finding"> => ({
    ...{
      id,
      message,
      incident: "root",
      code: "NoInstance",
      severity: "error",
      zone: "east",
      mesh: "default",
      count: 1,
    },
    ...{ details: [], remedy: "start it", manual: "", start: "2027-01-01T03:00:00Z", end: "2027-01-01T03:05:00Z" },
  });
  await page.goto("findings");
  await expect(page.getByRole("region", { name: "Open" })).toBeVisible();
  const items = [finding("effect", "calls to orders fail"), finding("root", "calls to db fail")];
  await page.route(/:\d+\/findings$/, (route) => route.fulfill({ json: { items, unknown: [] } }));
  await page.reload();
  const ended = page.getByRole("region", { name: "Ended" }).getByRole("listitem");
  await expect(ended).toHaveText([/lasted 5 minutes.*calls to db fail.*Effect.*calls to orders fail/s]);
  await expectAccessible();
});

// This test is the last one, because calls fail while the instance is drained, and the others would see these errors.
test("the last instance of a service is drained only when the user insists", async ({
  page,
  api,
  allowErrors,
  expectAccessible,
}) => {
  allowErrors(/status of 422/);
  await page.goto("proxies/default/backend-1");
  await page.getByRole("button", { name: "Drain", exact: true }).click();
  await page.getByLabel("Reason").fill("new disk");
  await page.getByLabel("Reason").press("Enter");
  await expect(page.getByRole("dialog")).toContainText("last ready instance of the service backend");
  await expectAccessible();
  await page.getByRole("button", { name: "Drain anyway" }).click();
  await expect(page.getByRole("heading", { name: "backend-1 is drained" })).toBeVisible();
  await expect(page.getByText(/Drained by .*: new disk/)).toBeVisible();
  await page.getByRole("button", { name: "Undrain" }).click();
  await expect(page.getByRole("heading", { name: "backend-1 is online" })).toBeVisible();
});
