// A preview in one sentence.

import type { Schema } from "../api/client";
import type { Tone } from "../design/tone";
import { count } from "../text/format";

type Report = Schema<"PreviewReport">;

/** "a", "a and b", or "a, b and 7 more". */
export function someOf({ items, total }: { items: string[]; total: number }, limit: number): string {
  const shown = items.slice(0, limit);
  return new Intl.ListFormat("en-GB").format(
    total > shown.length ? [...shown, `${count(total - shown.length)} more`] : shown,
  );
}

export function callSentence({ callers, servers, decision, partial }: Schema<"CallChange">, limit: number): string {
  const action = partial ? "send some requests to" : "call";
  return `${someOf(callers, limit)} may ${decision.allowed ? "now" : "no longer"} ${action} ${someOf(servers, limit)}`;
}

/** Denied calls come first. */
export function changedCalls({ meshes }: Report) {
  return (["deniedCalls", "allowedCalls"] as const).flatMap((list) =>
    meshes.flatMap((mesh) => mesh[list].items.map((call) => ({ ...call, zone: mesh.zone }))),
  );
}

/** The calls that work now and would fail, the busiest first. */
export function brokenCalls({ meshes }: Report) {
  return meshes
    .flatMap(({ zone, brokenCalls }) => brokenCalls?.items.map((calls) => ({ ...calls, zone })) ?? [])
    .sort((a, b) => (b.callsPerSecond ?? 0) - (a.callsPerSecond ?? 0));
}

export function closedConnections({ meshes }: Report) {
  return meshes.flatMap(({ zone, closedConnections = [] }) => closedConnections.map((closed) => ({ ...closed, zone })));
}

export function summarize(report: Report): { tone: Tone; title: string } {
  const { resources, meshes, complete, unapplied } = report;
  if (resources.some(({ action }) => action === "refused" || action === "skipped"))
    return { tone: "bad", title: "The control plane would refuse this change" };
  if (resources.every(({ action }) => action === "unchanged"))
    return { tone: "neutral", title: "The stored resource is already like this" };
  const changed = meshes.reduce((sum, mesh) => sum + mesh.changedProxies.length, 0);
  const total = meshes.reduce((sum, mesh) => sum + mesh.totalProxies, 0);
  const some = `${complete ? "" : "At least "}${count(changed)} of ${count(total, "proxy")} ${changed === 1 ? "changes" : "change"}`;
  const proxies = changed ? some : complete ? "No proxy changes" : "It is not known whether proxies change";
  const calls = changedCalls(report);
  const [first, second] = new Set(calls.map((call) => callSentence(call, 2)));
  const broken = brokenCalls(report);
  const services = [...new Set(broken.map((it) => it.service))];
  const denies = calls.some((call) => !call.decision.allowed);
  const parts = [
    proxies,
    first,
    second &&
      (calls[0]?.decision.allowed === calls.at(-1)?.decision.allowed
        ? "and more calls are affected"
        : "and other calls become allowed"),
    !denies && broken.length && `and calls to ${someOf({ items: services, total: services.length }, 2)} would fail`,
    unapplied.length && "but not everything would be in effect",
  ];
  const risky = !complete || broken.length > 0 || closedConnections(report).length > 0 || denies;
  const harmful =
    unapplied.length > 0 ||
    broken.some((it) => it.callsPerSecond !== 0) ||
    meshes.some((it) => it.deniedCallers?.total);
  return { tone: harmful ? "bad" : risky ? "warn" : "info", title: parts.filter(Boolean).join(", ") };
}

/** Whether a user who accepted one report would accept the other. Proxies and rates vary, so they are not compared. */
export function sameConsequences(a: Report, b: Report): boolean {
  const essence = (report: Report) =>
    JSON.stringify([
      report.complete,
      report.resources.map(({ contents }) => contents),
      changedCalls(report),
      brokenCalls(report)
        .map(({ zone, service, requests, callers }) => [zone, service, requests.items, callers.total].join())
        .sort(),
      [...new Set(closedConnections(report).map(({ message }) => message))],
      [...new Set(report.unapplied.map(({ reason }) => reason))],
    ]);
  return essence(a) === essence(b);
}
