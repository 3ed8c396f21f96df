// The words and colors for the status of services and proxies, and the sentence that sums up a list.

import type { Schema } from "../api/client";
import type { Status, Verdict } from "../design/tone";
import { count } from "../text/format";

/** The worst first. */
export const SERVICE_STATUS: Record<Schema<"ServiceHealth">, Status> = {
  Unavailable: { tone: "bad", label: "Unavailable" },
  Failing: { tone: "bad", label: "Failing" },
  Degraded: { tone: "warn", label: "Degraded" },
  Unknown: { tone: "warn", label: "Unknown" },
  Empty: { tone: "warn", label: "Without instances" },
  Available: { tone: "ok", label: "Available" },
  External: { tone: "neutral", label: "Not checked" },
};

/** The worst first. */
export const PROXY_STATUS: Record<Schema<"ProxyHealth">, Status> = {
  Rejecting: { tone: "bad", label: "Rejecting configuration" },
  LockedOut: { tone: "bad", label: "Locked out" },
  Faulty: { tone: "bad", label: "Faulty" },
  Failing: { tone: "bad", label: "Failing" },
  Offline: { tone: "warn", label: "Offline" },
  Unknown: { tone: "warn", label: "Unknown" },
  NotReady: { tone: "warn", label: "Not ready" },
  Drained: { tone: "warn", label: "Drained" },
  Pending: { tone: "warn", label: "Pending" },
  Online: { tone: "ok", label: "Online" },
};

export type CountedPage = Pick<Schema<"PageOfProxySummary">, "counts" | "zones" | "unknown" | "total">;

/** "2 of 40 proxies are offline", after the worst status. It is undefined for an empty list. */
export function summarize(page: CountedPage, statuses: Record<string, Status>, noun: string) {
  const all = Object.values(page.counts).reduce((sum, value) => sum + value, 0);
  const worst = Object.entries(statuses).find(([id]) => page.counts[id]);
  if (!worst) return undefined;
  const [id, { tone, label }] = worst;
  const some = page.counts[id] ?? 0;
  const subject = some < all ? `${count(some)} of ` : all > 1 ? "All " : "";
  const state = id === "Unknown" ? "in an unknown state" : label.toLowerCase();
  return {
    tone: tone === "ok" && page.unknown.length ? "neutral" : tone,
    title: `${subject}${count(all, noun)} ${some === 1 ? "is" : "are"} ${state}`,
  } satisfies Partial<Verdict>;
}
