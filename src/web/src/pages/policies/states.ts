// The states of a policy in words, worst first.

import type { Schema } from "../../api/client";
import type { Tone } from "../../design/tone";
import { count } from "../../text/format";

export const STATES: Record<Schema<"PolicyState">, { tone: Tone; label: string; sentence: string }> = {
  rejected: { tone: "bad", label: "Rejected", sentence: "Envoy has rejected it" },
  notApplied: { tone: "bad", label: "Not applied", sentence: "It is stored, but not fully in effect" },
  selectsNothing: { tone: "warn", label: "Selects nothing", sentence: "It selects no proxy, so it has no effect" },
  warning: { tone: "warn", label: "Warning", sentence: "A part of it may have no effect" },
  shadow: { tone: "neutral", label: "Shadow", sentence: "It is a shadow policy, which proxies do not get" },
  unknown: { tone: "neutral", label: "Unknown", sentence: "It is not known whether it is in effect" },
  inEffect: { tone: "ok", label: "In effect", sentence: "It is in effect" },
};

export const isState = (name: string): name is Schema<"PolicyState"> => Object.hasOwn(STATES, name);

/** The answer for a list with these numbers of policies in each state. */
export function summarizeStates(counts: Record<string, number>, noun: string): { tone: Tone; title: string } {
  const sum = (...states: string[]) => states.reduce((total, state) => total + (counts[state] ?? 0), 0);
  const [all, broken, idle, working] = [
    count(sum(...Object.keys(counts)), noun),
    sum("rejected", "notApplied"),
    sum("selectsNothing", "warning"),
    sum("inEffect"),
  ];
  if (broken) return { tone: "bad", title: `${count(broken)} of ${all} ${broken === 1 ? "is" : "are"} not in effect` };
  if (counts.unknown) return { tone: "warn", title: `The state of ${count(counts.unknown, noun)} is not known` };
  if (idle) return { tone: "warn", title: `${count(idle)} of ${all} may have no effect` };
  return {
    tone: working ? "ok" : "neutral",
    title: `${count(working)} of ${all} ${working === 1 ? "is" : "are"} in effect`,
  };
}
