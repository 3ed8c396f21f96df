// The proxies of a propagation report, each with its state.

import type { Schema } from "../../../api/client";

/** Worst first. A hollow cell has only an outline. `mark` is a path from the center of a large cell. */
export const STATES = {
  rejected: { label: "Rejected", tone: "bad", hollow: false, mark: "m-4-4l8 8m0-8l-8 8" },
  blocked: { label: "Rejects another resource", tone: "warn", hollow: false, mark: "m0-5v6m0 4v.1" },
  unapplied: { label: "Not applied", tone: "bad", hollow: true, mark: "m0-5v6m0 4v.1" },
  pending: { label: "Waiting", tone: "neutral", hollow: false, mark: "m-5 0h.1m5 0h.1m5 0h.1" },
  offline: { label: "Offline", tone: "warn", hollow: true, mark: "m-4 0h8" },
  accepted: { label: "Accepted", tone: "ok", hollow: false, mark: "m-5 0l4 4 6-8" },
  undetermined: { label: "Up to date", tone: "ok", hollow: true, mark: "m-5 0l4 4 6-8" },
} as const;

export type CellState = keyof typeof STATES;
export const STATE_NAMES = Object.keys(STATES) as CellState[];

export interface Cell {
  id: string;
  state: CellState;
  zone?: string;
  mesh: string;
  name: string;
  forMs?: number;
  message?: string;
  origins?: Schema<"NamedResource">[];
}

/** Ordered by zone, mesh and name, so that a cell keeps its place. A proxy that is listed twice has its worse state. */
export function cellsOf(report: Schema<"PropagationTotal">): Cell[] {
  const cells = new Map<string, Cell>();
  function add(state: CellState, proxy: Omit<Cell, "id" | "state">) {
    const id = `${proxy.zone ?? ""}/${proxy.mesh}/${proxy.name}`;
    if (!cells.has(id)) cells.set(id, { id, state, ...proxy });
  }
  for (const proxy of report.rejected) add(proxy.otherCause ? "blocked" : "rejected", proxy);
  for (const { dataplane, zone, mesh = "", message, origins } of report.unapplied ?? []) {
    if (dataplane) add("unapplied", { zone, mesh, name: dataplane, message, origins });
  }
  for (const proxy of report.pending) add("pending", proxy);
  for (const proxy of report.offline ?? []) add("offline", proxy);
  for (const { zone, mesh, altered, undetermined } of report.acknowledgedBy ?? []) {
    for (const name of altered) add("accepted", { zone, mesh, name });
    for (const name of undetermined) add("undetermined", { zone, mesh, name });
  }
  return [...cells.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
}
