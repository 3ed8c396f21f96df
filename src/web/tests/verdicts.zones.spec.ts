// Each page gives the verdict of its command, in a healthy mesh and in a broken one.

import type { Page } from "@playwright/test";
import { readFileSync } from "node:fs";
import type { Schema } from "../src/api/client";
import type { TestApi } from "./support/api";
import { expect, test } from "./support/fixtures";
import { maglevPatch, PATCH_PATH } from "./support/propagation";

interface Question {
  path: string;
  command: string;
  /** Whether the command reports trouble. */
  isTrouble: (output: string, code: number | null) => boolean;
  /** Whether the command also prints the sentence of the page. */
  hasSameWords?: boolean;
}

const has = (pattern: RegExp) => (output: string) => pattern.test(output);
const hasErrors = (output: string) =>
  (JSON.parse(output) as Schema<"TrafficReport">).problems.some(({ severity }) => severity === "error");

const QUESTIONS: Question[] = [
  { path: "", command: "check", isTrouble: (_, code) => code === 1 },
  { path: "services", command: "top services -o json", isTrouble: hasErrors },
  {
    path: "services/default/MeshMultiZoneService/backend",
    command: "top service backend@any -o json",
    isTrouble: hasErrors,
  },
  {
    path: "services?explain=request&from=client@east&to=backend@any",
    command: "explain request --from client@east --to backend@any",
    isTrouble: has(/FAIL/),
  },
  { path: "proxies", command: "inspect proxies", isTrouble: has(/Rejecting|LockedOut|Faulty|Failing/) },
  { path: "policies", command: "inspect policies", isTrouble: has(/Rejected/) },
  { path: "identity", command: "inspect identity", isTrouble: has(/Expired/), hasSameWords: true },
  { path: "zones", command: "get zones", isTrouble: has(/Offline|drained|disabled/) },
  { path: "zones/east/evacuation", command: "drain zone east --dry-run", isTrouble: (_, code) => code === 2 },
  { path: "control-plane", command: "inspect replicas", isTrouble: has(/machine\? No/), hasSameWords: true },
];

/** Waits until each page and its command agree, and report trouble exactly for these paths. */
async function expectVerdicts(page: Page, api: TestApi, isExpected: (path: string) => boolean) {
  for (const { path, command, isTrouble, hasSameWords } of QUESTIONS) {
    await page.goto(path);
    const answer = (path.includes("explain") ? page.getByRole("dialog") : page).locator(".answer");
    await expect(async () => {
      const { stdout, status } = api.tryKumactl(...command.split(" "));
      const title = ((await answer.getByRole("heading").textContent()) ?? "").replace("Last known: ", "");
      const tone = await answer.getAttribute("data-tone");
      const isPageTrouble = tone === "bad" || (tone === "warn" && ["zones", "control-plane"].includes(path));
      const verdicts = { page: isPageTrouble, kumactl: isTrouble(stdout, status) };
      expect(verdicts, `${title}\n${stdout}`).toEqual({ page: isExpected(path), kumactl: isExpected(path) });
      if (hasSameWords) expect(stdout.replace(/\s+/g, " ")).toContain(title);
    }, `kumactl ${command}`).toPass({ timeout: 120_000, intervals: [1000] });
  }
}

test("pages and commands agree", async ({ page, api }) => {
  test.setTimeout(480_000);
  // The mesh has one replica.
  await expectVerdicts(page, api, (path) => path === "control-plane");

  const put = (path: string, type: string, spec: object) =>
    api.put(`/meshes/default/${path}/broken`, { type, mesh: "default", name: "broken", spec });
  const pem = { value: readFileSync("tests/support/expired-ca.pem", "utf8") };
  await put("meshfaultinjections", "MeshFaultInjection", {
    targetRef: { kind: "Dataplane", labels: { "kuma.io/workload": "backend" } },
    rules: [{ default: { http: [{ abort: { httpStatus: 500, percentage: 100 } }] } }],
  });
  await put("meshtrusts", "MeshTrust", { trustDomain: "partner.example", caBundles: [{ type: "Pem", pem }] });
  await put("meshdrains", "MeshDrain", { default: { zone: "west" } });
  await api.put(PATCH_PATH, maglevPatch(1000));
  await expectVerdicts(page, api, () => true);
});
