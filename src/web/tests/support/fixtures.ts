// The fixtures of all browser tests. A test fails on an error in the console, which includes violations of the
// Content-Security-Policy, and on a request to another host.

import { test as base, expect } from "@playwright/test";
import { startControlPlane } from "../../scripts/control-plane.js";
import { TestApi } from "./api";
import { expectAccessible, picture } from "./appearance";
import { withMesh, type Mesh } from "./mesh";

export { expect };

interface Fixtures {
  api: TestApi;
  /** Starts a control plane without proxies, which ends with the test. */
  controlPlane: typeof startControlPlane;
  /** Accepts matching errors in the console. Chromium logs one for each answer with a status of 400 or more. */
  allowErrors: (pattern: RegExp) => void;
  /** No violation of axe in either theme, and no horizontal overflow at 400 pixels. */
  expectAccessible: () => Promise<void>;
  /** Saves screenshots in the output of the test. With `manual` and UPDATE_EXPECT=1, also docs/images/web-NAME.png. */
  picture: (name: string, options?: { manual?: boolean }) => Promise<void>;
}

export const test = base.extend<Fixtures, { zones: boolean; mesh: Mesh }>({
  zones: [false, { scope: "worker", option: true }],
  mesh: [({ zones }, use) => withMesh(zones, use), { scope: "worker", timeout: 300_000 }],
  baseURL: ({ mesh }, use) => use(mesh.web),
  expectAccessible: ({ page }, use) => use(() => expectAccessible(page)),
  picture: ({ page }, use) => use((name, options) => picture(page, name, options)),

  api: async ({ mesh, page }, use) => {
    const api = new TestApi(mesh.api);
    await use(api);
    // An open page would ask for the resources that are deleted now.
    if (test.info().status === "passed") await page.close();
    await api.restore();
  },

  controlPlane: async ({ page }, use) => {
    const started: { kill: () => Promise<void> }[] = [];
    await use(async (settings, flags) => {
      const controlPlane = await startControlPlane(settings, flags);
      started.push(controlPlane);
      return controlPlane;
    });
    if (test.info().status === "passed") await page.close();
    await Promise.all(started.map(({ kill }) => kill()));
  },

  allowErrors: [
    async ({ context }, use) => {
      const errors: string[] = [];
      const allowed: RegExp[] = [];
      context.on("weberror", (error) => errors.push(String(error.error().stack)));
      context.on("console", (message) => {
        if (message.type() === "error") errors.push(`${message.text()} (${message.location().url})`);
      });
      const visited = new Set<string>();
      context.on("request", (request) => {
        const { origin } = new URL(request.url());
        if (request.isNavigationRequest()) visited.add(origin);
        if (!visited.has(origin)) errors.push(`request to another host: ${request.url()}`);
      });
      await use((pattern) => allowed.push(pattern));
      expect(errors.filter((error) => !allowed.some((pattern) => pattern.test(error)))).toEqual([]);
    },
    { auto: true },
  ],
});
