// Rates of calls as text and colors.

import type { Schema } from "../api/client";
import type { Tone } from "../design/tone";
import { count } from "../text/format";

type Rates = Schema<"TrafficRates">;
/** The rates that can be added up. */
export type Totals = Pick<
  Rates,
  "requests" | "connections" | "errors" | "denied" | "errorThreshold" | "clientErrors" | "waiting"
>;

/** Current rates are averages over this time. */
export const WINDOW_SECONDS = 30;
/** Failures are highlighted if a window has this many above the threshold. Among thousands of callers, fewer occur by chance. */
const NOTABLE_CALLS = 4;

export const calls = ({ requests, connections }: Totals) => (requests ?? 0) + (connections ?? 0);
export const failures = ({ errors, denied }: Totals) => errors + denied;

export function sum(all: Totals[]): Totals {
  const add = (field: keyof Totals) => all.reduce((total, it) => total + (it[field] ?? 0), 0);
  return {
    requests: add("requests"),
    connections: add("connections"),
    errors: add("errors"),
    denied: add("denied"),
    errorThreshold: add("errorThreshold"),
    clientErrors: add("clientErrors"),
    waiting: add("waiting"),
  };
}

/** Whether notably many calls fail, or are denied, which may be intended. A larger number is worse. */
export const SEVERITY = { none: 0, denied: 1, failing: 2 };

export function severity(traffic: Totals): number {
  const limit = traffic.errorThreshold + NOTABLE_CALLS / WINDOW_SECONDS;
  return traffic.errors >= limit ? SEVERITY.failing : traffic.denied >= limit ? SEVERITY.denied : SEVERITY.none;
}

export const severityTone = (level: number): Tone => (level === SEVERITY.failing ? "bad" : level ? "warn" : "neutral");

/** Green only if there are calls, and they succeed. */
export function trafficTone(traffic: Totals): Tone {
  const works = !failures(traffic) && !traffic.waiting && traffic.clientErrors < calls(traffic) / 2;
  return works ? "ok" : severityTone(severity(traffic));
}

export function rate(value?: number | null): string {
  if (value === undefined || value === null) return "–";
  return value.toLocaleString("en-US", value < 10 ? { maximumSignificantDigits: 2 } : { maximumFractionDigits: 0 });
}

/** "12 req/s", or "" without calls. */
export function volume(traffic: Totals): string {
  const unit = !traffic.connections ? "req" : traffic.requests ? "calls" : "conn";
  return calls(traffic) ? `${rate(calls(traffic))} ${unit}/s` : "";
}

/** "3 of 12 req/s fail", or the volume if all succeed. */
export function outcome(traffic: Totals): string {
  const { errors, denied, clientErrors, waiting } = traffic;
  if (denied > errors) return `${rate(denied)} of ${volume(traffic)} denied`;
  if (errors) return `${rate(errors)} of ${volume(traffic)} fail`;
  if (waiting) return [volume(traffic), `${count(Math.ceil(waiting))} waiting`].filter(Boolean).join(", ");
  return clientErrors ? `${rate(clientErrors)} of ${volume(traffic)} get 4xx` : volume(traffic);
}

/** Rounded down, so that 100% means all. */
export function percent(value?: number | null): string {
  return value === undefined || value === null ? "–" : `${Math.floor(value * 10) / 10}%`;
}

export function latency(milliseconds?: number | null): string {
  if (milliseconds === undefined || milliseconds === null) return "–";
  if (milliseconds >= 1000) return `${rate(milliseconds / 1000)} s`;
  return milliseconds < 1 ? "<1 ms" : `${rate(milliseconds)} ms`;
}

/** The causes of failures, and the trouble that callers do not see as a failure. */
export function symptoms({ causes, waiting, failedConnects, retries }: Rates): string {
  return [
    ...causes.map((it) => `${it.label} (${rate(it.rate)}/s)`),
    waiting && `${count(Math.ceil(waiting), "request")} waiting for over 10 s`,
    failedConnects && `failed connection attempts (${rate(failedConnects)}/s)`,
    retries && `retries (${rate(retries)}/s)`,
  ]
    .filter(Boolean)
    .join(", ");
}
