// The fixture `site`: a provider, a control plane that trusts it, and a kumactl without configuration.

import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { freePort, program, type startControlPlane } from "../../scripts/control-plane.js";
import { TestApi } from "./api";
import { test as base } from "./fixtures";
import { CLIENT, PIPELINE_AUDIENCE, startProvider } from "./provider";

async function startSite(controlPlane: typeof startControlPlane, clientSecret: string) {
  const file = (name: string) => base.info().outputPath(name);
  const [issuer, port] = [`http://127.0.0.1:${await freePort()}`, await freePort()];
  // The control plane does not trust the name remote.test, which the browser resolves to this machine.
  const web = `http://remote.test:${port}/gui/`;
  const provider = await startProvider(issuer, `${web}callback`);
  const pipelineIssuers = [
    { issuer, audience: PIPELINE_AUDIENCE, prefix: "ci:", requiredClaims: { client_id: "deploy" } },
  ];
  const oidc = { issuer, ...CLIENT, clientSecret, pipelineIssuers };
  writeFileSync(file("kuma-cp.yaml"), JSON.stringify({ apiServer: { authn: { oidc } } }));
  const flags = [`--config-file=${file("kuma-cp.yaml")}`, `--log-output-path=${file("kuma-cp.log")}`];
  const { api } = await controlPlane(
    { KUMA_API_SERVER_GUI_ROOT_URL: web, KUMA_API_SERVER_HTTP_PORT: String(port), KUMA_STORE_TYPE: "memory" },
    flags,
  );
  const admin = new TestApi(api);
  const subjects = [
    { type: "Group", name: "oidc:platform" },
    { type: "User", name: "ci:deploy" },
  ];
  await admin.post("/apply", {
    apply: [{ type: "AccessRoleBinding", name: "platform", subjects, roles: ["editor"], meshes: ["default"] }],
  });

  const configFile = file("kumactl.yaml");
  /** It must not block, because the provider runs in this process. */
  const kumactl = (args: string[], env = {}) =>
    promisify(execFile)(program("kumactl"), [`--config-file=${configFile}`, ...args], { env, timeout: 60_000 });
  return { web, api, admin, provider, kumactl, configFile, readLog: () => readFileSync(file("kuma-cp.log"), "utf8") };
}

type Site = Awaited<ReturnType<typeof startSite>>;

export const test = base.extend<{ site: Site; clientSecret: string }>({
  // These tests need no proxies.
  baseURL: ({}, use) => use(undefined),
  clientSecret: [CLIENT.clientSecret, { option: true }],
  site: async ({ controlPlane, clientSecret }, use) => {
    const site = await startSite(controlPlane, clientSecret);
    await use(site);
    site.provider.stop();
  },
});
