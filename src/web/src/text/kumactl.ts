// The kumactl commands that show the same as a page.

import { session } from "../session/session.svelte";
import { shellWord } from "./format";

/** By default for the selected mesh. Empty words and flags are left out, and a list repeats its flag. */
export function kumactl(words: string[], flags: Record<string, string | string[] | undefined> = {}): string {
  const all = Object.entries({ ...flags, mesh: flags.mesh ?? (session.mesh === "default" ? "" : session.mesh) });
  const pairs = all.flatMap(([name, values]) =>
    [values].flat().flatMap((value) => (value ? [`--${name}`, value] : [])),
  );
  // A name from a link must not become a flag.
  const at = words.findIndex((word) => word.startsWith("-"));
  const args = at < 0 ? [...words, ...pairs] : [...words.slice(0, at), ...pairs, "--", ...words.slice(at)];
  return ["kumactl", ...args].filter(Boolean).map(shellWord).join(" ");
}
