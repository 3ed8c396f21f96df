// Values that survive a reload. If the browser blocks storage, they last only as long as the page.

import { basePath } from "../routing/route.svelte";

/** `sessionStorage` belongs to one tab, and is deleted with it. */
export function stored(area: "sessionStorage" | "localStorage", name: string) {
  const key = `kuma:${basePath}:${name}`;
  let storage: Storage | undefined;
  try {
    storage = window[area];
  } catch {
    storage = undefined;
  }
  let value = storage?.getItem(key) ?? "";
  return {
    get: () => value,
    set(next: string) {
      value = next;
      if (next) storage?.setItem(key, next);
      else storage?.removeItem(key);
    },
  };
}
