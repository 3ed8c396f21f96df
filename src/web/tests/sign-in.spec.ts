// A user on another machine. The browser resolves remote.test to this one, and the control plane does not trust that name.

import type { Page } from "@playwright/test";
import { TestApi } from "./support/api";
import { expect, test } from "./support/fixtures";

const remote = (url: string) => url.replace("127.0.0.1", "remote.test");

async function issueToken(api: TestApi): Promise<string> {
  return (await api.post("/tokens/user", { name: "alice", groups: ["team"], validFor: "1h" })).text();
}

async function submitToken(page: Page, token: string) {
  await page.getByLabel("User token").fill(token);
  await page.keyboard.press("Enter");
}

test("a remote user signs in, keeps an edit when the token is revoked, and signs out", async ({
  page,
  mesh,
  api,
  allowErrors,
  expectAccessible,
  picture,
}) => {
  allowErrors(/status of 401/);
  await page.goto(`${remote(mesh.web)}zones`);
  await page.getByRole("button", { name: "Sign in" }).click();
  await expect(page.getByText("This connection is not encrypted")).toBeVisible();
  await submitToken(page, "wrong");
  await expect(page.getByText("The token was not accepted")).toBeVisible();
  await expectAccessible();
  await picture("sign-in");

  const token = await issueToken(api);
  await submitToken(page, token);
  await expect(page.getByText("alice")).toBeVisible();
  expect(await page.context().storageState()).toEqual({ cookies: [], origins: [] });

  await page.goto(`${remote(mesh.web)}edit?mesh=default&kind=MeshTimeout`);
  const editor = page.locator(".cm-content");
  await editor.press("Control+End");
  await page.keyboard.insertText("# not saved yet");
  await api.post("/tokens/revoke", { token });
  await expect(page.getByText("Your token has expired or was revoked")).toBeVisible();
  await submitToken(page, await issueToken(api));
  await expect(page.getByText("Live", { exact: true })).toBeVisible();
  await expect(editor).toContainText("# not saved yet");

  page.on("dialog", (dialog) => dialog.accept());
  await page.getByRole("button", { name: "Sign out" }).click();
  await expect(page.getByText("Not signed in", { exact: true })).toBeVisible();
});

test("a forbidden page offers to sign in, and then shows its content", async ({ page, controlPlane, allowErrors }) => {
  allowErrors(/status of 403/);
  const { api } = await controlPlane({ KUMA_ACCESS_STATIC_CONTROL_PLANE_METADATA_GROUPS: "team" });
  await page.goto(`${remote(api)}/gui/control-plane`);
  await expect(page.getByText("You do not have permission")).toBeVisible();
  await page.getByRole("main").getByRole("button", { name: "Sign in" }).click();
  await submitToken(page, await issueToken(new TestApi(api)));
  await expect(page.getByRole("table", { name: "Replicas" })).toBeVisible();
  await expect(page.getByText("Load and latency")).toBeHidden();
});
