// The pages Now and Changes in one zone.

import { button, EDIT_TIMEOUT, field, IDLE, timeout, TIMEOUT_PATH } from "./policies/editing";
import { expect, test } from "./support/fixtures";
import { whileFrozen } from "./support/mesh";
import { changePage, envoyOf, maglevPatch, PATCH_PATH } from "./support/propagation";

test("a rejection appears on Now, leads to its change, and is rolled back", async ({
  page,
  api,
  expectAccessible,
  picture,
}) => {
  await page.goto("");
  // The calls of orders are denied, which is a warning as soon as they are reported.
  await expect(page.getByRole("heading", { name: /^No (problems|errors) found/ })).toBeVisible();
  const written = await api.put(PATCH_PATH, maglevPatch(1000));
  const finding = page.getByRole("region").filter({ hasText: "RejectedByEnvoy" });
  await expect(finding.getByRole("link", { name: "MeshProxyPatch sticky-sessions", exact: true })).toHaveAttribute(
    "href",
    /policies\/default\/MeshProxyPatch\/sticky-sessions/,
  );
  await expect(finding).toContainText(/Began .*prime number.*Last change/s);
  await expectAccessible();
  await picture("now", { manual: true });

  await finding.getByRole("link", { name: "Created MeshProxyPatch" }).click();
  await expect(page.getByRole("heading", { name: "3 of 4 proxies rejected this change" })).toBeVisible();
  const selected = page.getByRole("region", { name: "Selected proxy" });
  await expect(selected).toContainText(/prime number.*Caused by MeshProxyPatch sticky-sessions/s);
  await page.getByRole("slider").click({ position: { x: 10, y: 10 } });
  await expect(selected).toContainText("Accepted backend-1");
  await page.keyboard.press("ArrowRight");
  await expect(selected).toContainText("Rejected client-1");
  await expectAccessible();

  await page.getByRole("button", { name: "Roll back" }).click();
  await expect(page.getByRole("dialog")).toContainText(/4 (of 4 )?proxies/);
  const rollback = page.waitForRequest((request) => request.method() === "DELETE");
  await page.getByRole("button", { name: "Delete sticky-sessions" }).click();
  expect((await rollback).url()).toContain("skipStages=true");
  await expect(page.getByRole("heading", { name: "Everywhere: 4 of 4 proxies" })).toBeVisible();
  await page.goto(changePage(written));
  await expect(page.getByRole("heading", { name: "A later change has replaced this one" })).toBeVisible();
  await page.getByRole("link", { name: "All its changes" }).click();
  await expect(page.getByRole("row").nth(1)).toContainText("Deleted MeshProxyPatch sticky-sessions");
  await expectAccessible();
});

test("a mesh takes its policies along after a confirmation, and a rollback restores them", async ({
  page,
  api,
  expectAccessible,
}) => {
  const policy = "/meshes/shop/meshtimeouts/slow";
  await api.put("/meshes/shop", { type: "Mesh", name: "shop" });
  await api.put(policy, { ...timeout({ idleTimeout: "1s" }, "slow"), mesh: "shop" });
  await api.put("/meshes/shop/secrets/bank", { type: "Secret", mesh: "shop", name: "bank", data: "YQ==" });
  await page.goto("changes?type=Mesh&name=shop&mesh=shop");
  await page.getByRole("link", { name: "Created Mesh shop" }).first().click();
  await page.getByRole("link", { name: "shop", exact: true }).click();
  await button(page, "Delete…").click();
  const dialog = page.getByRole("dialog");
  await expect(dialog).toContainText(/also deletes 2 resources.*MeshTimeout slow.*Secret bank/s);
  await expect(button(page, "Delete")).toBeDisabled();
  await expectAccessible();
  await page.getByRole("checkbox", { name: "Delete these resources too" }).check();
  await button(page, "Delete").click();

  await button(page, "Roll back").click();
  await expect(dialog).toContainText(/does not restore.*Secrets \(1\)/s);
  await button(page, "Restore shop").click();
  await expect(dialog).toBeHidden();
  expect(await api.get(policy)).toMatchObject({ name: "slow" });
});

test("only altered proxies count, and a stopped Envoy waits until it continues", async ({ page, api, mesh }) => {
  await page.goto(changePage(await api.put(PATCH_PATH, maglevPatch(1009))));
  await expect(page.getByRole("heading", { name: "Everywhere: 4 of 4 proxies" })).toBeVisible();
  await whileFrozen(envoyOf(mesh, "client-1"), async () => {
    // It selects all four proxies, but the backend has no outbound.
    await page.goto(`${changePage(await api.put(PATCH_PATH, maglevPatch(1013)))}?view=table`);
    await expect(page.getByRole("heading", { name: "2 of 3 proxies accepted" })).toBeVisible();
    await expect(page.getByRole("row", { name: "client-1" })).toContainText("Waiting");
  });
  await expect(page.getByRole("heading", { name: "Everywhere: 3 of 3 proxies" })).toBeVisible();
  await page.getByRole("button", { name: "Roll back" }).click();
  await page.getByRole("button", { name: "Restore sticky-sessions" }).click();
  await expect(page.getByRole("region", { name: "Difference" }).getByRole("insertion")).toContainText("1009");
});

test("a policy is saved in stages, shows its error rates, and is aborted", async ({
  page,
  api,
  expectAccessible,
  picture,
}) => {
  await api.put(TIMEOUT_PATH, timeout({ idleTimeout: "1h" }));
  await page.goto(EDIT_TIMEOUT);
  await field(page, IDLE).fill("2h");
  await button(page, "Preview").click();
  await button(page, "Roll out in stages").click();
  const card = page.getByRole("region", { name: /^Rollout slow-/ });
  await expect(card).toContainText(/In effect on\s*client-1/);
  await expect(card.getByRole("insertion")).toContainText("2h");
  await expect(card).toContainText(/Started.* by /);
  await expect(card.getByRole("row").nth(1).getByRole("cell").nth(3)).toContainText("0.0% of", { timeout: 30_000 });
  await expectAccessible();
  await picture("stages");
  await button(page, "Abort").click();
  await expect(card.getByRole("status")).toContainText("Aborted");
  expect(JSON.stringify(await api.get(TIMEOUT_PATH))).toContain('"1h0m0s"');
  await page
    .getByRole("link", { name: /^Created MeshRollout slow-/ })
    .first()
    .click();
  await expect(page.getByRole("region", { name: /^Rollout slow-/ })).toContainText("Aborted");
  await page.goto(EDIT_TIMEOUT);
  await expect(field(page, IDLE)).toHaveValue("2h");
});
