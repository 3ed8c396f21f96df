// Zones and replicas that fail. These tests wait for real timeouts.

import { writeFileSync } from "node:fs";
import { freePort } from "../scripts/control-plane.js";
import { TestApi } from "./support/api";
import { expect, test } from "./support/fixtures";
import { whileFrozen } from "./support/mesh";

const DETECTED = { timeout: 90_000 };

test("the global control plane shows the credentials and the trust of all zones", async ({
  page,
  expectAccessible,
  picture,
}) => {
  await page.goto("identity");
  await expect(page.getByRole("row", { name: /spiffe:.*All zones/ })).toHaveCount(2);
  await expect(page.getByRole("row", { name: "Mesh CA" })).toHaveCount(2);
  await expectAccessible();
  await picture("identity");
  await page.getByRole("row", { name: "Dataplane token" }).getByRole("link").first().click();
  await expect(page.getByRole("heading", { level: 2 }).first()).toBeVisible();
  await expect(page.getByText("Not found")).toBeHidden();
});

test("a zone shows the replica of its ingress beside its voters", async ({ page, mesh, expectAccessible }) => {
  const west = mesh.controlPlanes.find(({ name }) => name === "west");
  await page.goto(`${west?.api}/gui/control-plane`);
  await expect(page.getByRole("row", { name: "west-ingress" })).toContainText(/Up to date.*None/);
  await expectAccessible();
});

test("a zone falls behind, is cut off, and returns", async ({ page, mesh, api, expectAccessible, picture }) => {
  await page.goto("zones");
  await expect(page.getByText("All zones are connected and up to date")).toBeVisible();
  await whileFrozen(
    mesh.controlPlanes.find(({ name }) => name === "west"),
    async () => {
      await api.put("/meshes/second", { type: "Mesh", name: "second" });
      await expect(page.getByRole("row", { name: "west" })).toContainText("Behind");
      await expect(page.getByRole("row", { name: "west" })).toContainText(/Cut off\s+Lost/, DETECTED);
      await expectAccessible();
      await picture("zones", { manual: true });
      await page.getByRole("link", { name: "west" }).click();
      await expect(page.getByRole("table", { name: "Recent connections" })).toBeVisible();
      await expectAccessible();
      await picture("zone");
      await page.goto("identity");
      await expect(page.getByText("Some credentials could not be checked")).toBeVisible();
      await expect(page.getByRole("row", { name: /Workload certificate.* west/ })).toBeHidden();
      await page.goBack();
    },
  );
  await expect(page.getByText("Zone west is connected and up to date")).toBeVisible(DETECTED);
});

test("browsers and zones notice a global control plane that goes silent", async ({ page, context, mesh }) => {
  const [global, zone] = mesh.controlPlanes;
  const inZone = await context.newPage();
  await inZone.goto(`${zone?.api}/gui/zones`);
  await page.goto("zones");
  await expect(page.getByText("All zones are connected")).toBeVisible();
  await whileFrozen(global, async () => {
    await expect(page.getByRole("heading", { name: "Last known:" })).toBeVisible();
    await expect(inZone.getByRole("heading", { name: "is cut off" })).toBeVisible(DETECTED);
  });
  await expect(inZone.getByText("is connected to the global control plane")).toBeVisible(DETECTED);
  await expect(page.getByRole("heading", { name: /^All zones are connected/ })).toBeVisible(DETECTED);
});

test("three replicas can lose one machine, but not two", async ({ page, controlPlane, expectAccessible, picture }) => {
  const port = await freePort();
  const addresses = [1, 2, 3].map((host) => `127.0.0.${host}:${port}`);
  const secret = test.info().outputPath("secret");
  writeFileSync(secret, crypto.randomUUID(), { mode: 0o600 });
  const group = { KUMA_STORE_RAFT_PEERS: addresses.join(), KUMA_STORE_RAFT_SECRET_FILE: secret };
  const [first, second, third] = await Promise.all(
    addresses.map((address) => controlPlane({ ...group, KUMA_STORE_RAFT_LISTEN: address })),
  );

  await page.goto(`${first?.api}/gui/control-plane`);
  await expect(page.getByText("Yes: 3 of 3 voters work")).toBeVisible();
  await third?.kill();
  await expect(page.getByText("No: 2 of 3 voters work")).toBeVisible();
  await expect(page.getByRole("row", { name: addresses[2] }).first()).toContainText("Unreachable");
  expect(new TestApi(first?.api ?? "").kumactl("inspect", "replicas")).toContain("No: 2 of 3 voters work");
  await expectAccessible();
  await picture("control-plane", { manual: true });

  await second?.kill();
  await expect(page.getByRole("alert")).toContainText("This replica cannot reach", DETECTED);
  await page.reload();
  await expect(page.getByText("This replica has no majority")).toBeVisible();
  await picture("no-majority");
  await page.getByRole("link", { name: "Settings" }).click();
  await page.getByLabel("Filter by key").fill("raft.listen");
  await expect(page.getByRole("cell")).toHaveText(["store.raft.listen", `"${addresses[0]}"`]);
  await expectAccessible();
});
