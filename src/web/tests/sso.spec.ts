// Single sign-on against a real provider: in the browser, with kumactl, and in a pipeline.

import type { Page } from "@playwright/test";
import { once } from "node:events";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { expect } from "./support/fixtures";
import { PIPELINE_AUDIENCE, signInAtProvider } from "./support/provider";
import { test } from "./support/sso";

const startSignIn = (page: Page) => page.getByRole("button", { name: "Use your company's account" }).click();

/** Returns the arguments that apply a policy with this name. */
function apply(name: string): string[] {
  const spec = { to: [{ targetRef: { kind: "Mesh" }, default: { idleTimeout: "1m" } }] };
  const file = test.info().outputPath(`${name}.json`);
  writeFileSync(file, JSON.stringify({ type: "MeshTimeout", mesh: "default", name, spec }));
  return ["apply", "-f", file];
}

test("a person signs in, returns to their page, and stays signed in while the provider renews", async ({
  page,
  site,
  allowErrors,
}) => {
  site.provider.state.idTokenSeconds = 4;
  await page.goto(`${site.web}policies?mesh=default`);
  await startSignIn(page);
  await signInAtProvider(page, "alice");
  await expect(page.getByText("oidc:alice@example.com")).toBeVisible();
  await expect(page).toHaveURL(`${site.web}policies?mesh=default`);
  await expect.poll(() => site.provider.state.renewals).toBeGreaterThan(1);
  await expect(page.getByText("Live", { exact: true })).toBeVisible();

  allowErrors(/status of (401|503)/);
  site.provider.stop();
  await expect(page.getByText("Your token has expired or was revoked")).toBeVisible();
  await expect(page.getByRole("navigation")).toHaveCount(0);
});

test("somebody without a role is told so, and signs out", async ({ page, site, expectAccessible, picture }) => {
  const fetched = new Set<string>();
  page.on("request", (request) => request.resourceType() === "fetch" && fetched.add(new URL(request.url()).pathname));
  await page.goto(site.web);
  await startSignIn(page);
  await page.waitForURL(/interaction/);
  await page.goto(`${site.web}callback?code=planted&state=guessed`);
  await expect(page.getByText("This sign-in was not started in this tab")).toBeVisible();
  await expectAccessible();
  await picture("sign-in-page");

  await startSignIn(page);
  await signInAtProvider(page, "bob");
  await expect(page.getByText("signed in as oidc:bob@example.com, with the groups oidc:sales.")).toBeVisible();
  await picture("no-role");
  await page.getByRole("button", { name: "Sign out" }).click();
  await expect(page.getByRole("heading", { name: "Sign in to Kuma" })).toBeVisible();
  expect(site.provider.state.revocations).toBe(1);
  expect([...fetched]).toEqual(["/_access", "/oidc/authorize", "/oidc/token", "/oidc/revoke"]);
});

test("kumactl signs in, renews once for parallel commands, and signs out", async ({ page, site }) => {
  const { kumactl, configFile, provider } = site;
  const login = kumactl(["login", `--address=${site.api}`]);
  const prompt = await Promise.race([once(login.child.stdout!, "data"), login]);
  await page.goto(/http\S+/.exec(String(prompt))![0]);
  await page.getByRole("button", { name: "Continue" }).click();
  await signInAtProvider(page, "alice");
  expect((await login).stdout).toContain("you are oidc:alice@example.com");
  expect(statSync(configFile).mode & 0o777).toBe(0o600);

  const readAsExpired = () =>
    readFileSync(configFile, "utf8").replace(/renewAt: .*/, 'renewAt: "2020-01-01T00:00:00Z"');
  writeFileSync(configFile, readAsExpired());
  await Promise.all(["a", "b", "c"].map((name) => kumactl(apply(name))));
  expect(provider.state.renewals).toBe(1);
  expect((await kumactl(["history"])).stdout).toContain("oidc:alice@example.com");
  await expect.poll(site.readLog).toMatch(/"sign-in".*oidc:alice@example.com[^]*"create".*oidc:alice@example.com/);

  writeFileSync(configFile, readAsExpired());
  provider.state.idTokenSeconds = 3;
  const watch = kumactl(["get", "meshtimeouts", "--watch"]).catch((error) => error.stderr);
  await expect.poll(() => provider.state.renewals).toBeGreaterThan(2);

  const copy = readAsExpired();
  await kumactl(["logout"]);
  expect(readFileSync(configFile, "utf8")).not.toContain("Token");
  expect(provider.state.revocations).toBe(1);
  expect(await watch).toContain("run `kumactl login`");
  writeFileSync(configFile, copy);
  await expect(kumactl(["get", "meshes"])).rejects.toThrow(/run `kumactl login`.*invalid_grant/);
});

test.describe(() => {
  test.use({ clientSecret: "mistyped" });

  test("pipelines and user tokens work while check reports a wrong secret or an outage", async ({ site }) => {
    const { kumactl, provider } = site;
    await kumactl(["config", "control-planes", "add", "--name=test", `--address=${site.api}`]);
    const issued = await site.admin.post("/tokens/user", {
      name: "carol",
      groups: ["mesh-system:admin"],
      validFor: "1h",
    });
    const carol = { KUMACTL_TOKEN: await issued.text() };
    const check = async () => (await kumactl(["check"], carol).catch((error) => error)).stdout;
    await expect.poll(check).toMatch(/OidcProviderMisconfigured[^]*clientSecret/);
    expect(JSON.stringify(await site.admin.get("/config")) + site.readLog()).not.toContain("mistyped");

    const foreign = { KUMACTL_TOKEN: await provider.issuePipelineToken("https://other.example.com") };
    await expect(kumactl(apply("refused"), foreign)).rejects.toThrow('the audience ["https://other.example.com"]');
    const pipeline = { KUMACTL_TOKEN_FILE: test.info().outputPath("token") };
    writeFileSync(pipeline.KUMACTL_TOKEN_FILE, await provider.issuePipelineToken(PIPELINE_AUDIENCE));

    provider.stop();
    await expect.poll(check).toContain("OidcProviderUnreachable");
    await kumactl(apply("first"), pipeline);
    await kumactl(apply("second"), carol);
    const { stdout: history } = await kumactl(["history"], carol);
    for (const author of ["ci:deploy", "carol"]) expect(history).toContain(author);
  });
});
