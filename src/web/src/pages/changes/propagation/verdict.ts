// Whether a change is everywhere, in one sentence.

import type { Schema } from "../../../api/client";
import type { Tone } from "../../../design/tone";
import { count } from "../../../text/format";

/** `subject` names what the report is about, such as "this change". */
export function verdict(report: Schema<"PropagationTotal">, subject: string): [Tone, title: string, advice?: string] {
  const offline = report.offline?.length ?? 0;
  const share = (part: number) => `${count(part)} of ${count(report.concerned + offline, "proxy")}`;
  const rejected = report.rejected.filter((proxy) => !proxy.otherCause).length;
  const progress = `${share(report.acknowledged)} accepted ${subject}`;
  if (rejected)
    return [
      "bad",
      `${share(rejected)} rejected ${subject}`,
      "It is not fully in effect there. Fix the cause, or roll it back.",
    ];
  if (report.refusedByZones?.length) return ["bad", `A zone refused ${subject}`];
  if (report.unapplied?.length) return ["bad", `A part of ${subject} is not applied`];
  if (report.rejected.length)
    return [
      "warn",
      progress,
      `Another resource causes a rejection on ${count(report.rejected.length, "proxy")}, and may hold it back there.`,
    ];
  if (report.unknown.length)
    return ["warn", `It is unknown whether ${subject} is everywhere`, `Where the control plane answered, ${progress}.`];
  if (!report.folded) return ["neutral", `The control plane is processing ${subject}`];
  if (report.pending.length) return ["neutral", progress, `Waiting for ${count(report.pending.length, "proxy")}.`];
  if (offline) return ["warn", progress, "Offline proxies get it when they connect."];
  if (!report.complete)
    return ["warn", `No proxy has received ${subject}`, "The mesh has services, but no connected proxy."];
  if (!report.concerned) return ["info", `No proxy was altered by ${subject}`];
  return ["ok", `Everywhere: ${progress}`];
}
