// Whom does a policy touch, and what would my edit do?

import { expect, test } from "../support/fixtures";
import { maglevPatch } from "../support/propagation";
import { button, EDIT_TIMEOUT, field, IDLE, timeout, TIMEOUT_PATH } from "./editing";

test("the list shows what is not in effect, and a rejected policy is deleted with a preview", async ({
  page,
  api,
  expectAccessible,
  picture,
}) => {
  const patch = maglevPatch(1000);
  await api.put(TIMEOUT_PATH, timeout({ idleTimeout: "1s" }, "slow", "cleint"));
  await api.put(`/meshes/default/meshproxypatches/${patch.name}`, patch);
  await page.goto("policies");
  await expect(page.getByRole("heading", { name: /1 of \d+ policies is not in effect/ })).toBeVisible();
  await expect(page.getByRole("row", { name: "cleint" })).toContainText("Selects nothing");
  await expectAccessible();
  await picture("policies");
  expect(await api.kumactl("get", "policies", "--status=selectsNothing")).toMatch(/slow +selectsNothing +cleint/);
  await button(page, "Rejected 1").click();
  await expect(page.getByRole("row")).toHaveCount(2);
  await page.getByRole("link", { name: patch.name }).click();
  await expect(page.getByRole("region", { name: /\d faults?/ })).toContainText("prime");
  await expect(page.getByRole("table", { name: "Selected proxies" })).toContainText("client-1");
  await expectAccessible();
  await picture("policy");
  await button(page, "Delete…").click();
  await expect(page.getByRole("dialog")).toContainText(/of \d+ proxies change/);
  await button(page, "Delete").click();
  await expect(page).toHaveURL(/changes\/\d+/);
});

test("an edit in the form previews a denial, and saving it changes the traffic", async ({
  page,
  api,
  mesh,
  expectAccessible,
  picture,
}) => {
  await api.restoreLater("/meshes/default/meshtrafficpermissions/client-to-backend");
  await page.setViewportSize({ width: 1280, height: 1000 });
  await page.goto("edit?mesh=default&kind=MeshTrafficPermission&name=client-to-backend");
  const caller = field(page, "spec.rules[0].default.allow[0].spiffeID.value");
  await caller.fill((await caller.inputValue()).replace("client", "orders"));
  await expect(field(page, "YAML")).toContainText("workload/orders");
  await button(page, "Preview").click();
  await expect(
    page.getByRole("heading", { name: /of \d+ proxies changes?, client may no longer call backend/ }),
  ).toBeVisible();
  await expect(page.getByRole("alert").first()).toContainText(/would fail.*from client to backend/s);
  await expect(page.getByText("orders may now call backend")).toBeVisible();
  await expect(page.getByText("only those of callers that lose their permission")).toBeVisible();
  await expectAccessible();
  await picture("editor", { manual: true });
  const statuses = () => Promise.all(mesh.calls.map(async (url) => (await fetch(url)).status));
  expect(await statuses()).toEqual([200, 403, 200]);
  await button(page, "Save").click();
  await expect(page).toHaveURL(/changes\/\d+/);
  await expect.poll(statuses).toEqual([403, 200, 200]);
});

test("YAML is completed, a typo is shown at its field, and the draft survives a reload", async ({
  page,
  api,
  picture,
}) => {
  await api.put(TIMEOUT_PATH, timeout({ connectionTimeout: "1s" }));
  await page.goto(EDIT_TIMEOUT);
  const yaml = field(page, "YAML");
  await yaml.press("Control+End");
  await page.keyboard.insertText("        id");
  await page.getByRole("option", { name: "idleTimeout" }).waitFor();
  await page.keyboard.press("Enter");
  await page.keyboard.insertText("5x # for reports");
  await expect(field(page, IDLE)).toHaveAccessibleDescription(/unknown unit "x"/);
  await expect(page.locator(".cm-lintRange-error")).toHaveText("idleTimeout");
  await picture("typo");
  await page.keyboard.press("Tab");
  await expect(yaml).not.toBeFocused();
  await field(page, IDLE).fill("5m");
  await page.reload();
  await expect(yaml).toContainText("idleTimeout: 5m # for reports");
  await button(page, "Add spec.to[0].default.http").click();
  await button(page, "Add spec.to[0].default.http.requestTimeout").click();
  await page.keyboard.type("7s");
  await page.keyboard.press("Control+Enter");
  await expect(page.getByRole("region", { name: "Preview" })).toContainText("→ 7s");
  await picture("differences");
});

test("an edit that conflicts with another loses neither", async ({ page, api, expectAccessible, picture }) => {
  await api.put(TIMEOUT_PATH, timeout({ idleTimeout: "1s" }));
  await page.goto(EDIT_TIMEOUT);
  await field(page, IDLE).fill("2s");
  await api.put(TIMEOUT_PATH, timeout({ idleTimeout: "3s", connectionTimeout: "4s" }));
  await expect(button(page, "Merge into my draft")).toBeDisabled();
  await page.getByRole("radio", { name: "Keep mine 2s" }).check();
  await expectAccessible();
  await picture("conflict");
  await button(page, "Merge into my draft").click();
  await button(page, "Preview").click();
  await button(page, "Save").click();
  await expect(page).toHaveURL(/changes\/\d+/);
  expect(await api.get(TIMEOUT_PATH)).toMatchObject(timeout({ idleTimeout: "2s", connectionTimeout: "4s" }));
});

test("a label whose name starts with a digit is added beside the others", async ({ page, api }) => {
  await api.put(TIMEOUT_PATH, timeout({ idleTimeout: "1s" }));
  await page.goto(EDIT_TIMEOUT);
  await button(page, "Add an item to spec.targetRef.labels").click();
  await page.keyboard.type("1st");
  await expect(field(page, "YAML")).toContainText(/kuma.io\/workload: client\s*1st: /);
});
