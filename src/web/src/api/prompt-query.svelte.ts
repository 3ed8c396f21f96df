// A query to all replicas and zones that shows the answers of the others while one is silent.

import { query, type Query, type QueryOptions } from "./query.svelte";

/** More than a round trip between continents. Who takes longer is asked again, with the usual timeout. */
const SHORT_TIMEOUT = "500ms";

/** `load` passes `timeout` to the API. `silent` counts who is missing from an answer. */
export function promptQuery<Data>(
  load: (timeout: string | undefined, signal: AbortSignal) => Promise<Data>,
  silent: (data: Data) => number,
  options: QueryOptions,
) {
  const quick = query((signal) => load(SHORT_TIMEOUT, signal), options);
  const missing = $derived(quick.data === undefined || quick.loading ? 0 : silent(quick.data));
  const slow = query(async (signal) => (missing ? load(undefined, signal) : undefined), options);
  const waiting = $derived(missing > 0 && (slow.loading || (slow.data === undefined && !slow.error)));
  return {
    /** The query with the more complete answer. */
    get best(): Query<Data> {
      return !waiting && slow.data !== undefined && silent(slow.data) < missing ? (slow as Query<Data>) : quick;
    },
    /** Whether those who are missing may only be slow. */
    get waiting() {
      return waiting;
    },
  };
}
