// A real OpenID Connect provider. It requires PKCE, and accepts each refresh token only once.

import type { Page } from "@playwright/test";
import { once } from "node:events";
import Provider from "oidc-provider";

export const CLIENT = { clientId: "kuma", clientSecret: "a secret+with/signs" };
export const PIPELINE_AUDIENCE = "https://kuma.example.com";

/** Every name is an account. Only alice is in the group `platform`. It publishes all `keys`, and signs with the first. */
export async function startProvider(issuer: string, redirectUri: string, keys?: object[]) {
  const state = { idTokenSeconds: 600, renewals: 0, revocations: 0 };
  const provider = new Provider(issuer, {
    jwks: keys && { keys },
    clients: [
      {
        client_id: CLIENT.clientId,
        client_secret: CLIENT.clientSecret,
        redirect_uris: [redirectUri],
        grant_types: ["authorization_code", "refresh_token", "urn:ietf:params:oauth:grant-type:device_code"],
      },
      { client_id: "deploy", client_secret: "deploy", grant_types: ["client_credentials"], response_types: [] },
    ],
    findAccount: (_, sub) => ({
      accountId: sub,
      claims: () => ({ sub, email: `${sub}@example.com`, groups: [sub === "alice" ? "platform" : "sales"] }),
    }),
    claims: { email: ["email"], profile: ["groups"] },
    conformIdTokenClaims: false,
    pkce: { required: () => true },
    issueRefreshToken: () => true,
    rotateRefreshToken: true,
    ttl: { IdToken: () => state.idTokenSeconds },
    features: {
      clientCredentials: { enabled: true },
      deviceFlow: { enabled: true },
      revocation: { enabled: true },
      resourceIndicators: {
        getResourceServerInfo: (_, audience) => ({ audience, scope: "", accessTokenFormat: "jwt" }),
      },
    },
  });
  provider.on("refresh_token.consumed", () => state.renewals++);
  provider.on("grant.revoked", () => state.revocations++);
  provider.use(async (context, next) => {
    await next();
    // Its pages load a font from the internet.
    if (typeof context.body === "string") context.body = context.body.replace(/@import url\(.*?\);/g, "");
    if (context.path === "/favicon.ico") context.status = 204;
    if (context.path === "/device/auth") Object.assign(context.body as object, { interval: 1 });
  });
  const server = provider.listen(Number(new URL(issuer).port), "127.0.0.1");
  await once(server, "listening");

  async function issuePipelineToken(resource: string): Promise<string> {
    const body = new URLSearchParams({
      grant_type: "client_credentials",
      client_id: "deploy",
      client_secret: "deploy",
      resource,
    });
    return (await (await fetch(`${issuer}/token`, { method: "POST", body })).json()).access_token;
  }
  return { state, issuePipelineToken, stop: () => server.close().closeAllConnections() };
}

/** Fills in the provider's pages for the password and the consent. */
export async function signInAtProvider(page: Page, name: string) {
  await page.locator("[name=login]").fill(name);
  await page.locator("[name=password]").fill("any");
  await page.getByRole("button", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Continue" }).click();
}
