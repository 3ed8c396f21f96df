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

  const verification = { caCert: { type: "InsecureInline", insecureInline: { value } } };
  const external = {
    match: { port: 80 },
    endpoints: [{ address: "127.0.0.1", port: 1 }],
    tls: { enabled: true, verification },
  };
  for (const name of ["bank", "mail"]) {
    const resource = { type: "MeshExternalService", mesh: "default", name, spec: external };
    await api.put(`/meshes/default/meshexternalservices/${name}`, resource);
    await expect(page.getByRole("row", { name: `MeshExternalService ${name}` })).toContainText(
      /Expired\s*\d{4}-\d\d-\d\d/,
    );
  }
  expect(JSON.stringify(await api.get("/check"))).toMatch(
    /CA of an outside server expired at \d{4}-.*bank|bank.*CA of an outside/,
  );
});
