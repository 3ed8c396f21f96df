// A user on another machine. The control plane does not trust a request that a proxy has forwarded.

import type { Page } from "@playwright/test";
import { TestApi } from "./support/api";
import { expect, test } from "./support/fixtures";

test.use({ extraHTTPHeaders: { via: "1.1 proxy" } });

async function submitToken(page: Page, token: string) {
  await page.getByLabel("User token").fill(token);
  await page.keyboard.press("Enter");
}

test("a remote user signs in, keeps an edit when the token is revoked but not for another user, and signs out", async ({
  page,
  mesh,
  api,
  allowErrors,
  expectAccessible,
  picture,
}) => {
  allowErrors(/status of 401/);
  await page.goto(`${mesh.web}changes`);
  await submitToken(page, "wrong");
  await expect(page.getByText("The token was not accepted")).toBeVisible();
  await expectAccessible();
  await picture("sign-in");

  const token = await api.issueToken("alice", "editor");
  await submitToken(page, token);
  await expect(page.getByText("alice")).toBeVisible();
  expect(await page.context().storageState()).toEqual({ cookies: [], origins: [] });

  await page.goto(`${mesh.web}edit?mesh=default&kind=MeshTimeout`);
  const editor = page.locator(".cm-content");
  await editor.press("Control+End");
  await page.keyboard.insertText("# not saved yet");
  await api.post("/tokens/revoke", { token });
  await expect(page.getByText("Your token has expired or was revoked")).toBeVisible();
  const second = await api.issueToken("alice", "editor");
  await submitToken(page, second);
  await expect(page.getByText("Live", { exact: true })).toBeVisible();
  await expect(editor).toContainText("# not saved yet");

  await api.post("/tokens/revoke", { token: second });
  await submitToken(page, await api.issueToken("carol", "editor"));
  await expect(page.getByText("carol")).toBeVisible();
  await expect(editor).toContainText("MeshTimeout");
  await expect(editor).not.toContainText("# not saved yet");

  page.on("dialog", (dialog) => dialog.accept());
  await page.getByRole("button", { name: "Sign out" }).click();
  await expect(page.getByRole("heading", { name: "Sign in to Kuma" })).toBeVisible();
});

test("the viewer of one mesh opens every page without an error, until the role is removed", async ({
  page,
  api,
  allowErrors,
}) => {
  const refused: string[] = [];
  page.on("response", (response) => response.status() === 403 && refused.push(response.url()));
  await api.put("/meshes/hidden", { type: "Mesh", name: "hidden" });
  await page.goto("");
  await submitToken(page, await api.issueToken("bob", "viewer"));
  await expect(page.getByText("Live", { exact: true })).toBeVisible();
  for (const link of await page.getByRole("navigation").first().getByRole("link").all()) {
    await link.click();
    await expect(page.getByRole("main").getByRole("heading").first()).toBeVisible();
    await expect(page.locator("[aria-busy=true]")).toHaveCount(0);
    await expect(page.locator("body")).not.toContainText("hidden");
  }
  expect(refused).toEqual([]);
  allowErrors(/status of 403/);
  await api.delete("/access-role-bindings/bob");
  await expect(page.getByText("signed in as bob")).toBeVisible();
});

test("a forbidden page offers to sign in, and then shows its content", async ({ page, controlPlane, allowErrors }) => {
  allowErrors(/status of 403/);
  const { api } = await controlPlane({
    KUMA_ACCESS_ANONYMOUS: "read",
    KUMA_ACCESS_STATIC_CONTROL_PLANE_METADATA_GROUPS: "mesh-system:authenticated",
  });
  await page.goto(`${api.replace("127.0.0.1", "remote.test")}/gui/control-plane`);
  await expect(page.getByText("You do not have permission")).toBeVisible();
  await page.getByRole("main").getByRole("button", { name: "Sign in" }).click();
  await expect(page.getByText("This connection is not encrypted")).toBeVisible();
  await submitToken(page, await new TestApi(api).issueToken("alice", "viewer"));
  await expect(page.getByRole("table", { name: "Replicas" })).toBeVisible();
  await expect(page.getByText("Load and latency")).toBeHidden();
});
