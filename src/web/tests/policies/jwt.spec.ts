// MeshRequestAuthentication with the tokens of a real provider.

import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { freePort } from "../../scripts/control-plane.js";
import { expect, test } from "../support/fixtures";
import { startProvider } from "../support/provider";

const POLICY = "/meshes/default/meshrequestauthentications/login";
const AUDIENCE = "https://backend.example.com";

function generateKey(kid: string) {
  return { ...generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" }), kid };
}

test("valid tokens pass during an outage of the issuer and a rotation of its keys", async ({ api, mesh }) => {
  const [issuer, first, second] = [`http://127.0.0.1:${await freePort()}`, generateKey("first"), generateKey("second")];
  const start = (...keys: object[]) => startProvider(issuer, AUDIENCE, keys);
  const read = async (path: string) => JSON.stringify(await api.get(path));
  const call = async (token: string) =>
    (await fetch(mesh.calls[0] ?? "", { headers: { authorization: `Bearer ${token}` } })).status;
  async function expectAccepted(token: string) {
    for (let i = 0; i < 20; i++) expect(await call(token)).toBe(200);
  }

  let provider = await start(first);
  const oldToken = await provider.issuePipelineToken(AUDIENCE);
  provider.stop();
  // The other calls of this mesh have no token.
  const conf = { allowMissing: true, jwtRules: [{ issuer, audiences: [AUDIENCE], refreshInterval: "1s" }] };
  const spec = { rules: [{ default: conf }] };
  const policy = { type: "MeshRequestAuthentication", mesh: "default", name: "login", spec };
  const file = test.info().outputPath("policy.json");
  writeFileSync(file, JSON.stringify(policy));
  await api.put(POLICY, policy);
  await expect.poll(() => read("/faults")).toContain("NoIssuerKeys");
  await expect.poll(() => call(oldToken)).toBe(401);
  provider = await start(first);
  await expect(() => expectAccepted(oldToken)).toPass();

  provider.stop();
  await expect.poll(() => read("/faults")).toContain("IssuerKeysNotRefreshed");
  await expectAccepted(oldToken);

  // A provider publishes its next key before it signs with it.
  provider = await start(first, second);
  await expect.poll(() => read(POLICY)).toContain("second");
  api.kumactl("wait", "-f", file);
  await expectAccepted(oldToken);
  provider.stop();
  provider = await start(second, first);
  const newToken = await provider.issuePipelineToken(AUDIENCE);
  await expectAccepted(newToken);
  await expectAccepted(oldToken);

  provider.stop();
  provider = await start(second);
  await expect.poll(() => call(oldToken)).toBe(401);
  await expectAccepted(newToken);
  expect(await read("/faults")).not.toContain("IssuerKeys");
  provider.stop();
});
