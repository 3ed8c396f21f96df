// The services and clients of a mesh, their groups, and the calls between them.

import type { Schema } from "../../../api/client";
import { calls, failures, severity, sum, type Totals } from "../../../traffic/rates";

export type Grouping = "zone" | "namespace";

export interface Measured {
  id: string;
  traffic: Totals;
  /** That of its worst part, so that a sum hides no failure. */
  severity: number;
}

/** A service with the calls to it, or a client that has no service. */
export interface Member extends Measured {
  name: string;
  group: string;
  isService: boolean;
}

export interface Flow extends Measured {
  from: Member;
  to: Member;
  edge: Schema<"TrafficEdge">;
}

/** Both lists are sorted by `byImportance`. */
export interface Topology {
  members: Member[];
  flows: Flow[];
}

/** Rates count only by their power of two, so that the picture does not change with each update. */
export function byImportance(a: Measured, b: Measured): number {
  const size = (it: Measured) => Math.ceil(Math.log2(1 + (it.severity ? failures : calls)(it.traffic)));
  return b.severity - a.severity || size(b) - size(a) || (a.id < b.id ? -1 : 1);
}

export function combine(parts: Measured[]): Omit<Measured, "id"> {
  return {
    traffic: sum(parts.map((it) => it.traffic)),
    severity: parts.reduce((worst, it) => Math.max(worst, it.severity), 0),
  };
}

export function readTopology(
  { services, callers }: Pick<Schema<"TrafficReport">, "services" | "callers">,
  by: Grouping,
): Topology {
  const members = new Map<string, Member>();
  function add(id: string, name: string, place: Record<Grouping, string>, isService: boolean): Member {
    const external = id === "passthrough" || id.startsWith("kri_extsvc_");
    const group = external ? "outside the mesh" : place[by] || (by === "zone" ? "any zone" : "no namespace");
    const member = { id, name, group, isService, ...combine([]) };
    members.set(id, member);
    return member;
  }
  const addService = (it: Schema<"TrafficService">) => members.get(it.kri) ?? add(it.kri, it.displayName, it, true);
  const called = new Set(callers.map((edge) => addService(edge.service).id));
  for (const { service } of services) addService(service);

  function addCaller({ caller, zone, callerServices }: Schema<"TrafficEdge">): Member {
    // Of several services of a workload, one that is called continues the chain.
    const service = callerServices.find((kri) => called.has(kri)) ?? callerServices[0];
    const id = service ?? `${caller}@${zone}`;
    const namespace = /\.([^.]+)$/.exec(caller)?.[1] ?? "";
    return members.get(id) ?? add(id, caller, { zone, namespace }, Boolean(service));
  }
  const flows = callers.map((edge): Flow => {
    const [from, to, { traffic }] = [addCaller(edge), addService(edge.service), edge];
    return { id: `${to.id} ${from.id} ${edge.port}`, from, to, edge, traffic, severity: severity(edge) };
  });

  for (const [member, incoming] of Map.groupBy(flows, (flow) => flow.to)) Object.assign(member, combine(incoming));
  // These totals include the calls of clients without a proxy.
  for (const row of services) {
    const member = addService(row.service);
    Object.assign(member, { traffic: row.traffic, severity: Math.max(member.severity, severity(row)) });
  }
  return { members: [...members.values()].sort(byImportance), flows: flows.sort(byImportance) };
}

/** The members that match, and the calls from and to them. */
export function select({ members, flows }: Topology, group: string, name: string): Topology {
  const text = name.toLowerCase();
  const matching = new Set(members.filter((it) => (!group || it.group === group) && it.name.includes(text)));
  return { members: [...matching], flows: flows.filter(({ from, to }) => matching.has(from) || matching.has(to)) };
}
