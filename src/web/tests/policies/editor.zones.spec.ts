// The editor on a global control plane: all kinds, copies in zones, races and outages.

import { STARTERS } from "../../src/editor/starters";
import { expect, test } from "../support/fixtures";
import { whileFrozen } from "../support/mesh";
import { button, EDIT_TIMEOUT, field, IDLE, timeout, TIMEOUT_PATH } from "./editing";

test("every policy kind has a form and a valid starter", async ({ page, api, expectAccessible, picture }) => {
  const { policies } = await api.get<{ policies: { name: string }[] }>("/policies");
  await page.goto("policies");
  await page.getByRole("link", { name: "New policy" }).click();
  await expect(page.getByRole("heading", { name: "Other resources" })).toBeVisible();
  await expectAccessible();
  await picture("kinds");
  for (const kind of new Set([...policies.map(({ name }) => name), ...Object.keys(STARTERS), "Mesh"])) {
    await page.getByText(kind, { exact: true }).click();
    await expect(field(page, "name")).toHaveValue(/^my-/);
    await expect(page.getByText("Valid", { exact: true }), kind).toBeVisible();
    await page.goBack();
  }
});

test("a new resource does not overwrite one that was created after its preview", async ({ page, api, allowErrors }) => {
  allowErrors(/412/);
  await page.goto("edit?kind=MeshTimeout");
  await field(page, "name").fill("slow");
  await button(page, "Add labels").click();
  await button(page, "Add an item to labels").click();
  await page.keyboard.type("team");
  await field(page, "labels.team").fill("1");
  await expect(field(page, "YAML")).toContainText('team: "1"');
  await button(page, "Preview").click();
  await button(page, "Save").waitFor();
  await api.put(TIMEOUT_PATH, timeout({ idleTimeout: "1s" }));
  await button(page, "Save").click();
  await expect(page.getByText("Nothing was saved")).toBeVisible();
  expect(await api.get(TIMEOUT_PATH)).toMatchObject(timeout({ idleTimeout: "1s" }));
  await page.reload();
  await expect(field(page, "name")).toHaveAccessibleDescription(/already exists/);
});

test("a draft survives an outage, and a revision with the same manifest is no conflict", async ({
  page,
  api,
  context,
  allowErrors,
}) => {
  allowErrors(/412|ERR_INTERNET_DISCONNECTED/);
  await api.put(TIMEOUT_PATH, timeout({ idleTimeout: "1s" }));
  await page.goto(EDIT_TIMEOUT);
  await field(page, IDLE).fill("2s");
  await button(page, "Preview").click();
  await button(page, "Save").waitFor();
  await context.setOffline(true);
  await button(page, "Save").click();
  await expect(page.getByRole("region", { name: "Preview" })).toContainText("does not answer");
  for (const idleTimeout of ["9s", "1s"]) await api.put(TIMEOUT_PATH, timeout({ idleTimeout }));
  await context.setOffline(false);
  await button(page, "Save").click();
  await expect(page).toHaveURL(/changes\/\d+/);
  expect(await api.get(TIMEOUT_PATH)).toMatchObject(timeout({ idleTimeout: "2s" }));
});

test("nothing is saved if other calls would be denied than the preview said", async ({ page, api }) => {
  const caller = { spiffeID: { type: "Exact", value: "spiffe://partner.example/billing" } };
  const permission = (name: string) => ({
    type: "MeshTrafficPermission",
    mesh: "default",
    name,
    spec: { rules: [{ default: { [name]: [caller] } }] },
  });
  await api.restoreLater("/meshes/default/meshtrafficpermissions/deny");
  await page.goto(`edit?yaml=${encodeURIComponent(JSON.stringify(permission("deny")))}`);
  await button(page, "Preview").click();
  await button(page, "Save").waitFor();
  await api.put("/meshes/default/meshtrafficpermissions/allow", permission("allow"));
  await api.get("/propagation?wait=20s");
  await button(page, "Save").click();
  await expect(page.getByText("Nothing was saved, because the mesh has changed")).toBeVisible();
  await expect(page.getByRole("heading", { name: "billing may no longer call" })).toBeVisible();
});

test("a zone says where a copy is edited, and a silent zone makes answers partial", async ({
  page,
  api,
  mesh,
  picture,
}) => {
  const zone = mesh.controlPlanes.findLast(({ api }) => api !== mesh.api);
  await api.put(TIMEOUT_PATH, timeout({ idleTimeout: "1s" }, "slow", "nobody"));
  await page.goto(`${zone?.api}/gui/policies?name=slow`);
  await page.getByRole("link", { name: "slow" }).click();
  await expect(page.getByText("It belongs to the global control plane")).toBeVisible();
  await expect(page.getByRole("link", { name: "Edit", exact: true })).toBeHidden();
  await whileFrozen(zone, async () => {
    await page.goto("policies");
    await expect(page.getByRole("row", { name: "slow" })).toContainText("Selects nothing");
    await expect(page.getByText("In effect", { exact: true })).toHaveCount(0);
    await page.goto(EDIT_TIMEOUT);
    await button(page, "Remove spec.targetRef").click();
    await button(page, "Preview").click();
    await expect(page.getByText("This preview is partial")).toBeVisible({ timeout: 40_000 });
    await picture("partial");
  });
  await expect.poll(() => api.get("/policies/_states"), { timeout: 60_000 }).toMatchObject({ unknown: [] });
});
