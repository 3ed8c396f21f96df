// The current address as reactive state, and the ways to change it.

import { matchRoute } from "./routes";

/** Query parameters. Empty ones are left out. */
export type Search = Record<string, string | number | null | undefined>;

/** The path of the first page, with a slash at its end. */
export const basePath = new URL(".", document.baseURI).pathname;

// The control plane writes a relative base, which would move with the address.
document.querySelector("base")?.setAttribute("href", document.baseURI);

const guards = new Set<() => boolean>();
const search = $state<Record<string, string>>({});
let path = $state("");
let shownAddress = location.href;
const segments = $derived(path.split("/").filter(Boolean).map(decodeSegment));
const match = $derived(matchRoute(segments));

export const route = {
  get path() {
    return path;
  },
  get segments() {
    return segments;
  },
  get match() {
    return match;
  },
  /** A parameter of the path, or "". */
  param: (name: string): string => match?.params[name] ?? "",
  /** A query parameter, or "". */
  get: (name: string): string => search[name] ?? "",
  /** The current address with other query parameters. */
  with: (changes: Search): string => basePath + path + queryString({ ...search, ...changes }),
  /** Changes query parameters. With `push`, the Back button undoes it. */
  set(changes: Search, { push = false } = {}) {
    history[push ? "pushState" : "replaceState"](null, "", route.with(changes));
    readAddress();
  },
};

export function queryString(values: Search): string {
  const pairs = Object.entries(values).map(([name, value]) => [name, String(value ?? "")]);
  const text = new URLSearchParams(pairs.filter(([, value]) => value)).toString();
  return text && `?${text}`;
}

export function navigate(href: string, { replace = false } = {}) {
  if (!mayGoTo(href)) return;
  history[replace ? "replaceState" : "pushState"](null, "", href);
  readAddress();
}

/** While the calling component exists, the user must confirm leaving the page if `unsaved` returns true. */
export function guardLeaving(unsaved: () => boolean) {
  $effect(() => {
    guards.add(unsaved);
    return () => guards.delete(unsaved);
  });
}

/** Asks the user if there are unsaved changes. */
export function mayLeave(): boolean {
  return !hasUnsavedChanges() || confirm("Leave this page and discard your changes?");
}

function hasUnsavedChanges(): boolean {
  return [...guards].some((unsaved) => unsaved());
}

function mayGoTo(href: string): boolean {
  const url = new URL(href, document.baseURI);
  const samePage = url.pathname === basePath + path && (url.searchParams.get("mesh") ?? "") === route.get("mesh");
  return samePage || mayLeave();
}

function decodeSegment(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/** Changes only the parameters that differ, so that the readers of the others do not run again. */
function readAddress() {
  shownAddress = location.href;
  path = location.pathname.slice(basePath.length);
  const next = new URLSearchParams(location.search);
  for (const name of Object.keys(search)) if (!next.has(name)) delete search[name];
  for (const [name, value] of next) search[name] = value;
}

function followLink(event: MouseEvent) {
  if (event.defaultPrevented || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
  const link = event.target instanceof Element ? event.target.closest("a:not([target], [download])") : null;
  const href = link?.getAttribute("href");
  if (!href || !new URL(href, document.baseURI).href.startsWith(location.origin + basePath)) return;
  event.preventDefault();
  navigate(href);
}

readAddress();
addEventListener("click", followLink);
addEventListener("popstate", () =>
  mayGoTo(location.href) ? readAddress() : history.pushState(null, "", shownAddress),
);
addEventListener("beforeunload", (event) => {
  if (hasUnsavedChanges()) event.preventDefault();
});
