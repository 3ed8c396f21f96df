// I have an address, a SPIFFE ID or a line of Envoy's log: what is it?

import { readFileSync, writeFileSync } from "node:fs";
import type { Schema } from "../src/api/client";
import { expect, test } from "./support/fixtures";

test("the search explains an address, an identity and a line of an access log", async ({
  page,
  api,
  expectAccessible,
}) => {
  const path = test.info().outputPath("access.log");
  writeFileSync(path, "");
  const spec = { to: [{ targetRef: { kind: "Mesh" }, default: { backends: [{ type: "File", file: { path } }] } }] };
  await api.put("/meshes/default/meshaccesslogs/calls", {
    type: "MeshAccessLog",
    mesh: "default",
    name: "calls",
    spec,
  });
  const { from, routes } = await api.get<Schema<"RequestExplanation">>(
    "/meshes/default/dataplanes/client/_explain/request?to=backend",
  );
  const address = routes[0]?.backends[0]?.endpoints[0]?.instances[0]?.address ?? "";

  await page.goto("proxies");
  await expect(page.getByRole("table")).toBeVisible();
  const field = page.getByRole("combobox", { name: "Search" });
  const options = page.getByRole("dialog").getByRole("option");
  await page.keyboard.press("Control+k");
  await field.fill(address);
  await field.press("Enter");
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("backend-1");

  await page.keyboard.press("Control+k");
  await field.fill(from.spiffeId ?? "");
  await expect(options.filter({ hasText: "Its identity" })).toContainText("client-1");

  const denied = () =>
    readFileSync(path, "utf8")
      .split("\n")
      .find((line) => line.includes('" 403 '));
  await expect.poll(denied).toBeDefined();
  await field.fill(denied() ?? "");
  await expect(page.getByRole("dialog").getByRole("definition")).toContainText("MeshTrafficPermission");
  await expect(options.filter({ hasText: `Its inbound: ${address}` })).toContainText("backend-1");
  await expectAccessible();

  await field.fill("serv");
  await field.press("Enter");
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Services");
  expect(api.kumactl("search", "signing-key"), "secrets are not searched").toContain("Nothing was found");
});
