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

/** "2.0% of 1,250". */
export function formatFailed(calls?: Status["stages"][number]["calls"]["staged"]): string {
  if (!calls) return "–";
  return calls.total ? `${((100 * calls.failed) / calls.total).toFixed(1)}% of ${count(calls.total)}` : "no calls";
}
