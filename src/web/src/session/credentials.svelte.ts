// The user token of this tab. It is never a cookie, so the browser does not add it to requests of other pages.

import { stored } from "./storage";

export const credentials = $state({
  token: stored("sessionStorage", "token"),
  /** Only after single sign-on. */
  refreshToken: stored("sessionStorage", "refreshToken"),
  /** When `token` is about to expire, in milliseconds since 1970. */
  renewAt: stored("sessionStorage", "renewAt"),
  /** The control plane no longer accepts the token. */
  rejected: false,
});

/** Replaces all credentials. An empty token deletes them. */
export function storeToken(token: string, renewal?: { refreshToken?: string | null; renewInSeconds: number }) {
  credentials.token.set(token);
  credentials.refreshToken.set(renewal?.refreshToken ?? "");
  credentials.renewAt.set(renewal ? String(Date.now() + renewal.renewInSeconds * 1000) : "");
}
