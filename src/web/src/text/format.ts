// Numbers, durations and command arguments as text.

const UNITS = [
  ["year", 365 * 86_400],
  ["day", 86_400],
  ["hour", 3_600],
  ["minute", 60],
] as const;

/** "4,000", or with a noun "1 proxy" and "4,000 proxies". */
export function count(value: number, noun = "", plural = `${noun.replace(/([^aeou])y$/, "$1ie")}s`): string {
  const digits = value.toLocaleString("en-US");
  return noun ? `${digits} ${value === 1 ? noun : plural}` : digits;
}

/** "40 seconds" or "3 days": the largest unit that fits twice, rounded down. */
export function duration(milliseconds: number): string {
  const seconds = Math.abs(milliseconds) / 1000;
  const [unit, length] = UNITS.find(([, length]) => seconds >= 2 * length) ?? ["second", 1];
  return count(Math.floor(seconds / length), unit);
}

/** Quotes a value for a shell. Use it for each value of the address or the API in a command that users copy. */
export function shellWord(value: string): string {
  if (/^[\w@%+=:,./-]+$/.test(value)) return value;
  // A terminal acts on control characters, and fish on backslashes within quotes.
  return `'${value.replace(/\p{Cc}/gu, " ").replace(/['\\]/g, "'\\$&'")}'`;
}

/** For a message of the control plane that starts a sentence. */
export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Shortens in the middle, because names and SPIFFE IDs differ at either end. */
export function fit(text: string, length: number): string {
  return text.length > length ? `${text.slice(0, length - 9)}…${text.slice(-8)}` : text;
}
