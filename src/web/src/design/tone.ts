// The meanings that colors have.

export type Tone = "ok" | "warn" | "bad" | "info" | "neutral";

/** A state in words, and its color. */
export interface Status {
  tone: Tone;
  label: string;
}

/** The answer to the question of a page. */
export interface Verdict {
  tone: Tone;
  title: string;
  detail: string;
}
