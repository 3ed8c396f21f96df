// Browser tests against a real mesh. See docs/develop/web.md.

import { defineConfig } from "@playwright/test";

export default defineConfig<object, { zones: boolean }>({
  testDir: "tests",
  // The tests of a project share one mesh.
  workers: 1,
  forbidOnly: true,
  reporter: "list",
  timeout: 90_000,
  expect: { timeout: 20_000 },
  use: {
    launchOptions: {
      executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
      args: ["--no-proxy-server", "--host-resolver-rules=MAP remote.test 127.0.0.1"],
    },
    viewport: { width: 1280, height: 800 },
    contextOptions: { reducedMotion: "reduce" },
    actionTimeout: 20_000,
    screenshot: "only-on-failure",
  },
  projects: [
    { name: "gate", testIgnore: "*.zones.spec.ts" },
    { name: "zones", testMatch: "*.zones.spec.ts", use: { zones: true }, timeout: 240_000 },
  ],
});
