// Compares two texts line by line.

export interface DiffLine {
  change: "same" | "added" | "removed";
  text: string;
}

/** Limits the table to 16 MB. Beyond it, all lines from the first to the last difference are shown as replaced. */
const MAX_CELLS = 4_000_000;

const split = (text: string) => (text ? text.replace(/\n$/, "").split("\n") : []);
const mark = (change: DiffLine["change"], lines: string[]) => lines.map((text) => ({ change, text }));

export function diffLines(before: string, after: string): DiffLine[] {
  const [old, next] = [split(before), split(after)];
  const shorter = Math.min(old.length, next.length);
  let [head, tail] = [0, 0];
  while (head < shorter && old[head] === next[head]) head++;
  while (head + tail < shorter && old.at(-1 - tail) === next.at(-1 - tail)) tail++;
  return [
    ...mark("same", old.slice(0, head)),
    ...align(old.slice(head, old.length - tail), next.slice(head, next.length - tail)),
    ...mark("same", old.slice(old.length - tail)),
  ];
}

/** Keeps the longest common subsequence. */
function align(old: string[], next: string[]): DiffLine[] {
  if (old.length * next.length > MAX_CELLS) return [...mark("removed", old), ...mark("added", next)];
  const width = next.length + 1;
  const table = new Uint32Array(old.length * width);
  const common = (i: number, j: number) => table[i * width + j] ?? 0;
  for (let i = old.length - 1; i >= 0; i--) {
    for (let j = next.length - 1; j >= 0; j--) {
      table[i * width + j] =
        old[i] === next[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1));
    }
  }
  const lines: DiffLine[] = [];
  let [i, j] = [0, 0];
  while (i < old.length && j < next.length) {
    const change = old[i] === next[j] ? "same" : common(i + 1, j) >= common(i, j + 1) ? "removed" : "added";
    lines.push({ change, text: (change === "added" ? next[j] : old[i]) ?? "" });
    if (change !== "added") i++;
    if (change !== "removed") j++;
  }
  return [...lines, ...mark("removed", old.slice(i)), ...mark("added", next.slice(j))];
}
