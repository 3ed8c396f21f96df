// The time axis of charts.

import type { Schema } from "../api/client";

export const MINUTE_MS = 60_000;

export interface Minute {
  /** In milliseconds since 1970. */
  start: number;
  /** Absent if no call was reported. That is a gap and not a zero, because reports may be missing. */
  traffic?: Schema<"TrafficRates">;
}

/** The current minute and the 60 before it, oldest first. */
export function lastHour(history: Schema<"TrafficPoint">[]): Minute[] {
  const known = new Map(history.map(({ time, traffic }) => [Math.floor(Date.parse(time) / MINUTE_MS), traffic]));
  // The clock of the browser may be behind.
  const first = Math.max(Math.floor(Date.now() / MINUTE_MS), ...known.keys()) - 60;
  return Array.from({ length: 61 }, (_, index) => ({
    start: (first + index) * MINUTE_MS,
    traffic: known.get(first + index),
  }));
}

const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "short" });

/** "14:05", in the time zone of the browser. */
export const clockTime = (milliseconds: number) => CLOCK.format(milliseconds);
