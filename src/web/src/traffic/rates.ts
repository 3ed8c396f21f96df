// Rates of calls as text and colors.

import type { Schema } from "../api/client";
import type { Tone } from "../design/tone";
import { count } from "../text/format";

type Rates = Schema<"TrafficRates">;
/** The rates that can be added up. */
export type Totals = Pick<
  Rates,
  "requests" | "connections" | "errors" | "denied" | "clientErrors" | "waiting" | "stalled" | "tcp"
>;
/** A service, caller, instance or route. The control plane has judged it, as for `kumactl check`. */
export interface Judged {
  severity?: Schema<"CheckSeverity"> | null;
}

/** Current rates are averages over this time. */
export const WINDOW_SECONDS = 30;

export const calls = ({ requests, connections }: Totals) => (requests ?? 0) + (connections ?? 0);
export const failures = ({ errors, denied }: Totals) => errors + denied;
/** A pool of TCP connections may open no new one for hours. */
export const isInUse = (traffic: Totals) => calls(traffic) > 0 || Boolean(traffic.tcp?.open);

export function sum(all: Totals[]): Totals {
  const add = (read: (it: Totals) => number | null | undefined) =>
    all.reduce((total, it) => total + (read(it) ?? 0), 0);
  return {
    requests: add((it) => it.requests),
    connections: add((it) => it.connections),
    errors: add((it) => it.errors),
    denied: add((it) => it.denied),
    clientErrors: add((it) => it.clientErrors),
    waiting: add((it) => it.waiting),
    stalled: add((it) => it.stalled),
    tcp: {
      open: add((it) => it.tcp?.open),
      clientBytes: add((it) => it.tcp?.clientBytes),
      serverBytes: add((it) => it.tcp?.serverBytes),
    },
  };
}

/** A larger number is worse. */
export const SEVERITY = { none: 0, warning: 1, error: 2 };

export const severity = (it: Judged) => SEVERITY[it.severity ?? "none"];
export const worstSeverity = (all: Judged[]) => all.reduce((worst, it) => Math.max(worst, severity(it)), 0);
export const severityTone = (level: number): Tone => (level === SEVERITY.error ? "bad" : level ? "warn" : "neutral");

/** The end of "Calls to orders ...", for calls with a severity. */
export function describeTrouble(level: number, isDenial: boolean): string {
  if (isDenial) return "are denied";
  return level === SEVERITY.error ? "fail" : "have a warning";
}

/** Green only if there are calls, and they succeed. */
export function trafficTone(level: number, traffic: Totals): Tone {
  const works =
    isInUse(traffic) && !failures(traffic) && !traffic.waiting && traffic.clientErrors <= calls(traffic) / 2;
  return works && !level ? "ok" : severityTone(level);
}

export function rate(value?: number | null): string {
  if (value === undefined || value === null) return "–";
  return value.toLocaleString("en-US", value < 10 ? { maximumSignificantDigits: 2 } : { maximumFractionDigits: 0 });
}

/** "1.2 kB/s". */
export function throughput(bytes?: number | null): string {
  if (bytes === undefined || bytes === null) return "–";
  return bytes < 1e3 ? `${rate(bytes)} B/s` : bytes < 1e6 ? `${rate(bytes / 1e3)} kB/s` : `${rate(bytes / 1e6)} MB/s`;
}

/** "12 req/s", for open TCP connections "5 open, 2 kB/s", or "" without calls. */
export function volume(traffic: Totals): string {
  const { tcp, requests } = traffic;
  if (tcp?.open && !requests)
    return `${count(Math.max(1, Math.round(tcp.open)))} open, ${throughput(tcp.clientBytes + tcp.serverBytes)}`;
  return callRate(traffic);
}

function callRate(traffic: Totals): string {
  const unit = !traffic.connections ? "req" : traffic.requests ? "calls" : "conn";
  return calls(traffic) ? `${rate(calls(traffic))} ${unit}/s` : "";
}

/** "3 of 12 req/s fail", or the volume if all succeed. */
export function outcome(traffic: Totals): string {
  const { errors, denied, clientErrors, waiting, stalled } = traffic;
  if (denied > errors) return `${rate(denied)} of ${callRate(traffic)} denied`;
  if (errors) return `${rate(errors)} of ${callRate(traffic)} fail`;
  if (stalled) return `${count(Math.ceil(stalled))} stalled`;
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
export function symptoms({ causes, statuses, waiting, stalled, failedConnects, retries }: Rates): string {
  return [
    ...causes.map((it) => `${it.label} (${rate(it.rate)}/s)`),
    ...statuses
      .filter((it) => it.class === "clientError")
      .slice(0, 2)
      .map((it) => `status ${it.status} (${rate(it.rate)}/s)`),
    stalled && `${count(Math.ceil(stalled))} without a byte from the server for over 10 s`,
    waiting && `${count(Math.ceil(waiting), "request")} waiting for over 10 s`,
    failedConnects && `failed connection attempts (${rate(failedConnects)}/s)`,
    retries && `retries (${rate(retries)}/s)`,
  ]
    .filter(Boolean)
    .join(", ");
}
