// On Kubernetes, an edit ends in YAML and a command. A real API server must accept them, with the previewed result.

import { execSync, spawn } from "node:child_process";
import { once } from "node:events";
import { freePort, program } from "../../scripts/control-plane.js";
import { expect, test as base } from "../support/fixtures";
import { button, field } from "./editing";

const test = base.extend<{ kubeconfig: string }>({
  // No mesh of the quickstart is needed.
  baseURL: ({}, use) => use(undefined),
  kubeconfig: async ({}, use) => {
    const cluster = spawn(program("test-cluster"), { stdio: ["ignore", "pipe", "inherit"] });
    const exited = once(cluster, "exit");
    const path = /KUBECONFIG=(.*)/.exec(String(await Promise.race([once(cluster.stdout, "data"), exited])))?.[1];
    if (!path) throw new Error("test-cluster has exited");
    await use(path);
    cluster.kill("SIGINT");
    await exited;
  },
});

/** The webhooks compute labels and record the history. */
function webhook(kind: string, operations: string[], clientConfig: object): string {
  const rules = [{ apiGroups: ["kuma.io"], apiVersions: ["*"], resources: ["*"], operations }];
  const matchConditions = [{ name: "user", expression: "request.userInfo.username == 'alice'" }];
  const webhooks = [
    {
      name: "test.kuma.io",
      admissionReviewVersions: ["v1"],
      sideEffects: "None",
      clientConfig,
      matchConditions,
      rules,
    },
  ];
  return JSON.stringify({
    apiVersion: "admissionregistration.k8s.io/v1",
    kind: `${kind}WebhookConfiguration`,
    metadata: { name: "kuma" },
    webhooks,
  });
}

test("kubectl creates, edits and deletes what was previewed", async ({
  page,
  kubeconfig,
  controlPlane,
  expectAccessible,
  picture,
}) => {
  const port = String(await freePort());
  const { api } = await controlPlane({
    KUBECONFIG: kubeconfig,
    KUMA_ENVIRONMENT: "kubernetes",
    KUMA_API_SERVER_READ_ONLY: "true",
    KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT: port,
    KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_CERTIFICATE_HOSTS: "localhost",
  });
  const cwd = test.info().outputPath();
  const env = { KUBECONFIG: kubeconfig, HOME: cwd, PATH: execSync("../../tests/tools.sh").toString().trim() };
  const run = (command: string, input?: string) =>
    execSync(`${command} --as=alice --as-group=system:masters`, { cwd, env, input }).toString();
  const steps = page.getByRole("region", { name: "kubectl" });
  async function download(opener = "Preview") {
    await button(page, opener).click();
    const [file] = await Promise.all([page.waitForEvent("download"), page.getByText("Download YAML").click()]);
    await file.saveAs(`${cwd}/${file.suggestedFilename()}`);
    await expect(button(page, "Save")).toBeHidden();
  }
  async function runCommand() {
    run(await steps.locator("code").innerText());
    await expect(page).toHaveURL(/changes\/\d+$/);
  }

  const caBundle = JSON.parse(run("kubectl get secret kuma-tls-cert -n kuma-system -o json")).data["ca.crt"];
  run(
    "kubectl create -f -",
    webhook("Mutating", ["CREATE", "UPDATE"], {
      url: `https://localhost:${port}/default-kuma-io-v1alpha1-mesh`,
      caBundle,
    }),
  );
  run(
    "kubectl create -f -",
    webhook("Validating", ["*"], { url: `https://localhost:${port}/validate-kuma-io-v1alpha1`, caBundle }),
  );
  run("kubectl create namespace shop");
  await page.goto(`${api}/gui/edit?kind=MeshTimeout`);
  await field(page, "metadata.namespace").fill("shop");
  await download();
  await expectAccessible();
  await picture("kubectl");
  await runCommand();
  expect(run("kubectl get meshtimeouts -n shop -l kuma.io/mesh=default")).toContain("my-timeout");

  // The control plane has written this one, so kubectl does not know its fields.
  await page.goto(`${api}/gui/edit?kind=MeshRetry&name=mesh-retry-all-default.kuma-system`);
  await button(page, "Remove spec.targetRef").click();
  await field(page, "spec.to[0].default.http.numRetries").fill("9");
  await download();
  await runCommand();
  await download("Roll back");
  await runCommand();

  await page.goto(`${api}/gui/edit?kind=Mesh`);
  await download();
  await runCommand();

  await page.goto(`${api}/gui/policies/default/MeshTimeout/my-timeout.shop`);
  await button(page, "Delete…").click();
  await runCommand();
});
