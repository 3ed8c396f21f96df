// The time axis of charts.

import type { Schema } from "../api/client";

export const MINUTE_MS = 60_000;

/** The time that a chart covers. */
export interface Span {
  title: string;
  stepMs: number;
  steps: number;
}
export const HOUR: Span = { title: "The last hour", stepMs: MINUTE_MS, steps: 60 };
export const DAY: Span = { title: "The last 24 hours", stepMs: 15 * MINUTE_MS, steps: 96 };

export interface Period {
  /** In milliseconds since 1970. */
  start: number;
  end: number;
  /** Absent if no call was reported. That is a gap and not a zero, because reports may be missing. */
  traffic?: Schema<"TrafficRates">;
}

/** The current period and those before it, oldest first. */
export function listPeriods(history: Schema<"TrafficPoint">[], { stepMs, steps }: Span): Period[] {
  const known = new Map(history.map(({ time, traffic }) => [Math.round(Date.parse(time) / stepMs), traffic]));
  // The clock of the browser may be behind.
  const first = Math.max(Math.floor(Date.now() / stepMs), ...known.keys()) - steps;
  return Array.from({ length: steps + 1 }, (_, index) => ({
    start: (first + index) * stepMs,
    end: (first + index + 1) * stepMs,
    traffic: known.get(first + index),
  }));
}

const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "short" });

/** "14:05", in the time zone of the browser. */
export const clockTime = (milliseconds: number) => CLOCK.format(milliseconds);
