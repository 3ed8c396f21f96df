// A browser sends some credentials by itself: its address on this machine, and its client certificate. They must
// count for our page, and for no other.

import { expect, test as base, type Page } from "@playwright/test";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, request, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { freePort, startControlPlane } from "../scripts/control-plane.js";

async function listen(listener: RequestListener) {
  const server = createServer(listener).listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  return { port: (server.address() as AddressInfo).port };
}

/** `foreign` is the address of another site. The control plane trusts the certificate of alice, an administrator. */
const test = base.extend<{ site: { http: number; https: number; directory: string; foreign: string } }>({
  site: async ({}, use) => {
    const directory = mkdtempSync(`${tmpdir()}/kuma-web-`);
    const certificate = "req -x509 -newkey rsa:2048 -nodes -keyout key -out crt -subj /CN=alice/O=mesh-system:admin";
    execFileSync("openssl", certificate.split(" "), { cwd: directory, stdio: "ignore" });
    const foreign = await listen((_, response) => response.setHeader("content-type", "text/html").end("<body>"));
    const [http, https] = [await freePort(), await freePort()];
    const controlPlane = await startControlPlane({
      KUMA_API_SERVER_HTTP_PORT: `${http}`,
      KUMA_API_SERVER_HTTPS_PORT: `${https}`,
      KUMA_API_SERVER_HTTPS_TLS_CA_FILE: `${directory}/crt`,
      KUMA_API_SERVER_AUTHN_CLIENT_CERTIFICATES: "true",
    });
    await use({ http, https, directory, foreign: `http://127.0.0.1:${foreign.port}` });
    await controlPlane.kill();
    rmSync(directory, { recursive: true });
  },
});

/** Opens the web interface, and returns who its scripts are. */
async function signIn(page: Page, api: string): Promise<string> {
  const [response] = await Promise.all([page.waitForResponse(`${api}/_access`), page.goto(`${api}/gui/zones/a`)]);
  const access: { name: string; authentication: string } = await response.json();
  return `${access.name} by ${access.authentication}`;
}

/** Whether the current page gets a token from the API. */
function issuesToken(page: Page, api: string): Promise<boolean> {
  return page.evaluate(async (url) => {
    const init = { method: "POST", headers: { "content-type": "application/json" }, credentials: "include" } as const;
    const response = await fetch(url, { ...init, body: '{"name":"a","validFor":"1h"}' }).catch(() => undefined);
    return response?.ok ?? false;
  }, `${api}/tokens/user`);
}

async function expectAttacksToFail(page: Page, foreign: string, api: string) {
  const [secrets, tokens] = [`${api}/globalsecrets`, `${api}/tokens/user`];
  const form = `Object.assign(document.createElement("form"), { method: "post", action: "${tokens}" })`;
  for (const [script, url, status] of [
    [`fetch("${secrets}", { mode: "no-cors", credentials: "include" })`, secrets, 403],
    [`location.href = "${secrets}"`, secrets, 403],
    [`document.body.appendChild(${form}).submit()`, tokens, 415],
  ] as const) {
    await page.goto(foreign);
    const answered = page.waitForResponse((response) => response.url() === url);
    await page.evaluate(`void setTimeout(() => ${script})`);
    expect((await answered).status(), script).toBe(status);
    if (!script.startsWith("fetch")) await page.waitForURL((current) => current.href === url);
  }
  await page.goto(foreign);
  expect(await issuesToken(page, api)).toBe(false);
}

test("on the same machine, only our own page is the administrator", async ({ page, site }) => {
  const api = `http://127.0.0.1:${site.http}`;
  expect(await signIn(page, api)).toBe("mesh-system:admin by localhost");
  expect(await issuesToken(page, api)).toBe(true);
  const script = `Object.assign(document.createElement("script"), { text: "window.injected = true" })`;
  expect(await page.evaluate(`document.head.append(${script}), "injected" in window`)).toBe(false);

  await expectAttacksToFail(page, site.foreign, api);
  // Chromium does not mark requests to this address as cross-site.
  await expectAttacksToFail(page, site.foreign, `http://[::ffff:7f00:1]:${site.http}`);
  const refusal = page.waitForEvent("console", (message) => message.text().includes("frame-ancestors"));
  await page.setContent(`<iframe src="${api}/gui/"></iframe>`);
  await refusal;

  // As after DNS rebinding, a foreign name leads to this machine.
  expect((await page.goto(`http://rebound.localhost:${site.http}/meshes`))?.status()).toBe(421);

  const proxy = await listen(({ url = "", headers }, response) => {
    const forwarded = request(api + url.replace("/prefix", ""), { headers: { ...headers, via: "1.1 proxy" } });
    forwarded.on("response", (answer) => answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)));
    forwarded.on("error", () => response.destroy()).end();
  });
  expect(await signIn(page, `http://127.0.0.1:${proxy.port}/prefix`)).toContain("by anonymous");
});

test("a client certificate signs in, but not for other origins", async ({ browser, site }) => {
  // This address leads to this machine, but does not make its clients administrators.
  const api = `https://0.0.0.0:${site.https}`;
  const without = await browser.newPage({ ignoreHTTPSErrors: true });
  expect(await signIn(without, api)).toContain("by anonymous");
  await without.close();

  const clientCertificates = [{ origin: api, certPath: `${site.directory}/crt`, keyPath: `${site.directory}/key` }];
  const page = await browser.newPage({ ignoreHTTPSErrors: true, clientCertificates });
  expect(await signIn(page, api)).toBe("alice by certificate");
  expect(await issuesToken(page, api)).toBe(true);
  await expectAttacksToFail(page, site.foreign, api);
  await page.close();
});
