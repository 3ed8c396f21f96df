// The address of the dialog that explains a request.

import { route } from "../routing/route.svelte";

export const CLOSED = { explain: "", from: "", to: "", method: "", path: "", headers: "" };

/** The current page with the dialog open. */
export function explainHref(from = "", to = "", { method = "", path = "" } = {}): string {
  return route.with({ ...CLOSED, explain: "request", from, to, method, path });
}
