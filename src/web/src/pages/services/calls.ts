// Joins the permissions of a service's neighbors with the traffic that was measured.

import type { Schema } from "../../api/client";
import type { Status, Tone } from "../../design/tone";
import { explainHref } from "../../explain/address";
import { links } from "../../routing/links";
import { session } from "../../session/session.svelte";
import { fullName } from "./names";

export type Side = "callers" | "callees";
type Edge = Schema<"TrafficEdge">;

export const ACCESS: Record<Schema<"CallAccess">, Status> = {
  Allowed: { tone: "info", label: "Allowed" },
  Mixed: { tone: "warn", label: "Partly allowed" },
  Denied: { tone: "warn", label: "Denied" },
  NotPermitted: { tone: "neutral", label: "Not permitted" },
  Unknown: { tone: "neutral", label: "Unknown" },
};

/** The calls between the service and one neighbor. */
export interface Call {
  /** As the parameter `first` takes it. */
  key: string;
  neighbor: Schema<"Neighbor">;
  /** The worst first. Empty if no call was seen. */
  edges: Edge[];
  /** The explanation, or else the rule. */
  href?: string;
}

export function edgesOf(side: Side, report?: Schema<"TrafficReport">): Edge[] {
  const edges = [...((side === "callers" ? report?.callers : report?.outgoing) ?? [])];
  return edges.sort((a, b) => (b.traffic.denied ?? 0) - (a.traffic.denied ?? 0) || b.traffic.errors - a.traffic.errors);
}

export function edgeKey(side: Side, edge: Edge): string {
  return side === "callers" ? `${edge.caller}@${edge.zone}` : edge.service.kri;
}

/** `workload` is one of the service itself. */
export function callOf(side: Side, neighbor: Schema<"Neighbor">, all: Edge[], workload?: string): Call {
  const key = side === "callers" ? `${neighbor.name}@${neighbor.zone}` : (neighbor.service ?? "");
  const edges = all.filter((edge) => edgeKey(side, edge) === key);
  const decision = neighbor.decisions.find((it) => !it.access.allowed) ?? neighbor.decisions[0];
  const from = edges[0] ? edgeKey("callers", edges[0]) : side === "callees" ? workload : neighbor.isWorkload && key;
  const to = edges[0]?.port ?? decision?.kri ?? neighbor.service;
  const rule = decision?.access.rule;
  const explained = from && to && session.access.viewConfigDump;
  return {
    key,
    neighbor,
    edges,
    href: explained ? explainHref(from, fullName(to)) : rule ? links.kri(rule.kri) : undefined,
  };
}

/** A neighbor that is known only by its traffic, as when the service has no ready proxy. */
export function neighborOf(side: Side, { caller, zone, service }: Edge): Schema<"Neighbor"> {
  const party =
    side === "callers"
      ? { name: caller, zone, service: null }
      : { name: service.displayName, zone: service.zone, service: service.kri };
  return { ...party, spiffeId: null, isWorkload: side === "callers", access: "Unknown", decisions: [] };
}

/** A rate per second; undefined if it was not measured. */
export function total(
  { edges }: Call,
  field: "requests" | "connections" | "errors" | "clientErrors" | "denied",
): number | undefined {
  const values = edges.flatMap((edge) => edge.traffic[field] ?? []);
  return values.length ? values.reduce((sum, value) => sum + value) : undefined;
}

export function rate(value?: number | null): string {
  if (value === undefined || value === null) return "–";
  return value.toLocaleString("en-US", value < 10 ? { maximumSignificantDigits: 2 } : { maximumFractionDigits: 0 });
}

export function volume(call: Call): string {
  const [requests, connections] = [total(call, "requests"), total(call, "connections")];
  return requests !== undefined
    ? `${rate(requests)} req/s`
    : connections !== undefined
      ? `${rate(connections)} conn/s`
      : "";
}

/** The two lines on an edge of the graph. Only measured calls that succeed are green. */
export function describe(call: Call): { tone: Tone; traffic: string; rule: string } {
  const { access, decisions } = call.neighbor;
  const policy = decisions.find((it) => it.access.allowed === (access === "Allowed"))?.access.rule?.name;
  const label = ACCESS[access].label.toLowerCase();
  const rule =
    policy && access !== "Mixed" ? `${label} by ${policy}` : access === "Unknown" ? "permission unknown" : label;
  const [denied, errors] = [total(call, "denied"), total(call, "errors")];
  if (denied) return { tone: "bad", traffic: `${rate(denied)} of ${volume(call)} denied`, rule };
  if (errors) return { tone: "warn", traffic: `${rate(errors)} of ${volume(call)} fail`, rule };
  if (!call.edges.length) return { tone: "neutral", traffic: "", rule };
  const refused = total(call, "clientErrors");
  if (refused) return { tone: "neutral", traffic: `${rate(refused)} of ${volume(call)} get 4xx`, rule };
  return { tone: access === "Allowed" ? "ok" : "neutral", traffic: volume(call), rule };
}
