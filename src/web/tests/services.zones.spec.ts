// Services, proxies and the search on a global control plane.

import { TestApi } from "./support/api";
import { expect, test } from "./support/fixtures";
import { whileFrozen } from "./support/mesh";
import { largeMesh } from "./support/traffic";

const PERMISSIONS = "/meshes/default/meshtrafficpermissions";
const identity = (zone: string, workload: string) => `spiffe://default.${zone}.mesh.local/workload/${workload}`;

function permission(name: string, workload: string, callers: string[]) {
  const allow = callers.map((value) => ({ spiffeID: { type: "Exact", value } }));
  const spec = {
    targetRef: { kind: "Dataplane", labels: { "kuma.io/workload": workload } },
    rules: [{ default: { allow } }],
  };
  return [`${PERMISSIONS}/${name}`, { type: "MeshTrafficPermission", mesh: "default", name, spec }] as const;
}

test("a permission for a caller in one zone is offered on the global control plane", async ({
  page,
  api,
  picture,
  expectAccessible,
}) => {
  await api.put(...permission("clients", "backend", [identity("west", "client"), identity("west", "orders")]));
  await api.put(
    ...permission("checkout", "orders", [
      identity("east", "client"),
      identity("east", "backend"),
      identity("west", "backend"),
    ]),
  );
  await page.goto("services");
  await expect(page.getByRole("table")).toBeVisible();
  await expectAccessible();
  await page
    .getByRole("row", { name: /Multi-zone/ })
    .getByRole("link")
    .click();
  const denied = page.getByRole("link", { name: /^client to backend: .*denied/ });
  // Open connections keep their permission while they drain.
  await expect(denied).toBeVisible({ timeout: 45_000 });
  await expect(page.getByRole("link", { name: /^backend to orders: .*allowed by checkout/ })).toBeVisible();
  await page.mouse.move(0, 0);
  await picture("neighbors");

  await denied.click();
  const dialog = page.getByRole("dialog");
  const offer = dialog.getByRole("status").filter({ hasText: "this call in zone east" }).getByRole("button");
  await expect(offer).toBeVisible();
  await picture("explanation");
  await offer.click();
  const yaml = await dialog.locator("pre", { hasText: "targetRef" }).innerText();
  expect(yaml).toContain("kuma.io/zone: east");
  await api.restoreLater(`${PERMISSIONS}/${/name: (\S+)/.exec(yaml)?.[1]}`);
  await expect(dialog).toContainText(/may now send some requests to backend/);
  await expectAccessible();
  await picture("permission");
  await dialog.getByRole("button", { name: "Save the permission" }).click();
  await expect(dialog.getByRole("heading", { name: /is allowed/ })).toBeVisible();
  await page.keyboard.press("Escape");
  await expect(page.getByRole("link", { name: /^client to backend: [\d.]+ req.s partly allowed/ })).toBeVisible({
    timeout: 90_000,
  });
});

test("an identity leads to its proxy, whose zone explains its values", async ({ page, picture, expectAccessible }) => {
  await page.goto("proxies?service=backend@east");
  await expect(page.getByRole("table").getByRole("link")).toHaveText(["east-backend"]);
  await page.keyboard.press("Control+k");
  await page.getByRole("combobox", { name: "Search" }).fill(`UF ${identity("west", "orders")}`);
  const found = page.getByRole("option", { name: /west-orders/ });
  await expect(found).toBeVisible();
  await picture("search");
  await found.click();
  await expect(page.getByText(identity("west", "orders"), { exact: true })).toBeVisible();
  await picture("proxy");
  await page.getByRole("link", { name: "Effective values" }).click();
  await expect(page.getByRole("row", { name: /connectionTimeout.*mesh-timeout/ }).first()).toBeVisible();
  await expectAccessible();
  await picture("values");
});

test("nothing of a silent zone is green", async ({ page, mesh, picture, expectAccessible }) => {
  const status = (name: string) => page.getByRole("row", { name }).getByRole("cell").nth(1);
  await whileFrozen(
    mesh.controlPlanes.find(({ name }) => name === "west"),
    async () => {
      await page.goto("services");
      await expect(status("orders")).toContainText("Unknown");
      await page.goto("proxies");
      await expect(status("west-orders")).toContainText("Unknown");
      await expect(status("east-backend")).toHaveText("Online");
      await expectAccessible();
      await picture("proxies");
    },
  );
  await expect(status("west-orders")).toHaveText("Online", { timeout: 60_000 });
});

test("a viewer sees why a call is denied, but is offered no write", async ({ page, api }) => {
  await page.setExtraHTTPHeaders({ authorization: `Bearer ${await api.issueToken("bob", "viewer")}` });
  await page.goto("services?explain=request&from=orders&to=backend@west");
  await expect(page.getByText("Ask the owner of the service")).toBeVisible();
  await expect(page.getByRole("button", { name: "Preview the permission" })).toHaveCount(0);
});

test("a service links to the configured dashboard", async ({ page, controlPlane }) => {
  const { api } = await controlPlane({
    KUMA_API_SERVER_GUI_LINKS_SERVICE_DASHBOARD: "https://grafana.test/?m={mesh}&s={service}",
  });
  const spec = { ports: [{ port: 80 }] };
  await new TestApi(api).put("/meshes/default/meshservices/db", {
    type: "MeshService",
    mesh: "default",
    name: "db",
    spec,
  });
  await page.goto(`${api}/gui/services/default/MeshService/db`);
  await expect(page.getByRole("heading", { name: "db is without instances" })).toBeVisible();
  await expect(page.getByRole("link", { name: "Dashboard" })).toHaveAttribute(
    "href",
    "https://grafana.test/?m=default&s=db",
  );
  await expect(page.getByRole("link", { name: "Traces" })).toHaveCount(0);
});

test("the graph of 1,000 services shows those that fail, and opens a group", async ({
  page,
  expectAccessible,
  picture,
}) => {
  const json = { ...largeMesh({ namespaces: 40 }), partial: true, notes: ["A replica has restarted."] };
  await page.route(/_traffic/, (route) => route.fulfill({ json }));
  await page.setViewportSize({ width: 1280, height: 900 });
  await page.goto("services?tab=graph");
  await expect(page.getByRole("status").filter({ hasText: "partial" })).toContainText("A replica has restarted.");
  const graph = page.getByRole("group", { name: "Graph of the services" });
  await expect(graph.getByRole("link", { name: /fail$/ })).toHaveCount(3);
  await expect(graph.locator("a")).toHaveCount(15);
  await expectAccessible();
  await graph.getByRole("link", { name: /^team-16,/ }).press("Enter");
  await expect(graph.getByRole("link", { name: /^service-\d+\.team-16/ }).first()).toBeVisible();
  await page.getByRole("button", { name: "By zone" }).click();
  await expect(graph).toContainText("989 more services");
  await expect(graph.getByRole("link", { name: /fail$/ })).toHaveCount(3);
  await picture("graph", { manual: true });
});

// It is the last test, because the failures stay in the answers for a minute.
test("failing calls lead from the first page to their service, and are not explained as a success", async ({
  page,
  api,
  picture,
  expectAccessible,
}) => {
  const spec = {
    targetRef: { kind: "Dataplane", labels: { "kuma.io/workload": "backend" } },
    rules: [{ default: { http: [{ abort: { httpStatus: 500, percentage: 60 } }] } }],
  };
  await api.put("/meshes/default/meshfaultinjections/chaos", {
    type: "MeshFaultInjection",
    mesh: "default",
    name: "chaos",
    spec,
  });
  await page.goto("");
  const finding = page
    .getByRole("listitem")
    .filter({ hasText: /MeshMultiZoneService backend.*Began.*MeshFaultInjection chaos/s })
    .first();
  await expect(finding).toBeVisible({ timeout: 60_000 });
  await expectAccessible();
  await picture("failing");
  await finding.getByRole("link", { name: /Service backend/ }).click();
  await expect(page.getByRole("list", { name: "Problems" })).toContainText("MeshFaultInjection chaos");
  await expect(page.getByRole("heading", { name: /^Calls .*to backend@any fail$/ })).toBeVisible();
  await picture("services", { manual: true });
  await page.getByRole("link", { name: "Explain why" }).click();
  await expect(page.getByRole("dialog").locator(".answer")).toContainText(/calls fail.*injected fault/s);
  await expectAccessible();
  await picture("observed");
});
