// Single sign-on with the authorization code flow. This tab keeps its state, so each step can go to another replica.

import { anonymousApi, ApiError, data, type Schema } from "../api/client";
import { basePath, navigate, route } from "../routing/route.svelte";
import { storeToken } from "./credentials.svelte";
import { stored } from "./storage";

const CALLBACK_PATH = "callback";
const redirectUri = location.origin + basePath + CALLBACK_PATH;

type Attempt = Schema<"OidcAuthorization"> & { returnTo: string };
const storedAttempt = stored("sessionStorage", "signInAttempt");

class SingleSignOn {
  /** Why the last attempt has failed. */
  error = $state.raw<ApiError>();

  /** Leaves for the page of the provider. */
  async start() {
    try {
      const authorization = await data(anonymousApi.POST("/oidc/authorize", { body: { redirectUri } }));
      storedAttempt.set(JSON.stringify({ ...authorization, returnTo: location.href } satisfies Attempt));
      location.assign(authorization.url);
    } catch (thrown) {
      this.error = ApiError.from(thrown);
    }
  }

  /** If the provider has redirected here, gets the tokens, and returns to the page where the user started. */
  async finish() {
    if (route.path !== CALLBACK_PATH) return;
    const answer = new URLSearchParams(location.search);
    const attempt: Attempt | null = JSON.parse(storedAttempt.get() || "null");
    storedAttempt.set("");
    navigate(attempt?.returnTo ?? basePath, { replace: true });
    await redeem(answer, attempt).catch((thrown) => (this.error = ApiError.from(thrown)));
  }
}

async function redeem(answer: URLSearchParams, attempt: Attempt | null) {
  if (!attempt || answer.get("state") !== attempt.state)
    throw new Error("This sign-in was not started in this tab. Sign in again.");
  const code = answer.get("code");
  if (!code) throw new Error(`The provider has refused it: ${answer.get("error_description") ?? answer.get("error")}`);
  const { codeVerifier, nonce } = attempt;
  const body = { type: "authorizationCode", code, redirectUri, codeVerifier, nonce } as const;
  const result = await data(anonymousApi.POST("/oidc/token", { body }));
  if (result.status !== "granted") throw new Error("The provider has sent no token. Sign in again.");
  storeToken(result.tokens.idToken, result.tokens);
}

export const sso = new SingleSignOn();
