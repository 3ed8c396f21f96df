// The page of a list that the address selects.

import { route } from "./route.svelte";

/** About two screens of rows. `Pager` leads to the others. */
export const PAGE_SIZE = 50;

/** The query parameters for the API. A second list on a page needs its own `param`. */
export function paging(param = "offset", size = PAGE_SIZE) {
  return { size, offset: Math.max(0, Number.parseInt(route.get(param)) || 0) };
}

/** The selected page of a list that the API returns as a whole. */
export function pageOf<Item>(items: Item[], param: string, size: number): Item[] {
  const { offset } = paging(param);
  return items.slice(offset, offset + size);
}
