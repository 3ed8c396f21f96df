// The state of a rollout in words and colors.

import type { paths } from "../../api/schema";
import type { Tone } from "../../design/tone";
import { count } from "../../text/format";

export type Rollout = paths["/meshrollouts"]["get"]["responses"][200]["content"]["application/json"]["items"][number];
type Status = Required<NonNullable<Rollout["status"]>>;

export const TONES: Record<Status["phase"], Tone> = {
  Pending: "neutral",
  Progressing: "info",
  Paused: "warn",
  Completed: "ok",
  Reverted: "bad",
  Aborted: "neutral",
  Superseded: "neutral",
};

export const isOpen = ({ status }: Rollout) =>
  ["Pending", "Progressing", "Paused"].includes(status?.phase ?? "Pending");

type Calls = Status["stages"][number]["calls"]["staged"];

/** "4xx: 1.0%, P90: 12 ms"; empty without HTTP responses. */
export function formatResponses(calls?: Calls): string {
  if (!calls?.total || calls.p90Ms == null) return "";
  return `4xx: ${((100 * (calls.clientErrors ?? 0)) / calls.total).toFixed(1)}%, P90: ${count(calls.p90Ms)} ms`;
}

/** "2.0% of 1,250". */
export function formatFailed(calls?: Calls): string {
  if (!calls) return "–";
  return calls.total ? `${((100 * calls.failed) / calls.total).toFixed(1)}% of ${count(calls.total)}` : "no calls";
}
