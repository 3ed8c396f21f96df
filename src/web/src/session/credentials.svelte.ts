// The user token of this tab. It is never a cookie, so the browser does not add it to requests of other pages.

import { stored } from "./storage";

export const credentials = $state({
  token: stored("sessionStorage", "token"),
  /** The control plane no longer accepts the token. */
  rejected: false,
});
