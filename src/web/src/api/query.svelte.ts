// Data from the API that keeps itself up to date.

import { untrack } from "svelte";
import { ApiError, TIMEOUT_MS } from "./client";
import { live, type Interest } from "./live.svelte";

/** A query pauses this many times as long as its answer took, so an open page uses at most a fifth of a core. */
const PAUSE_FACTOR = 4;
const MIN_PAUSE_MS = 200;
/** Even an expensive answer is updated after this pause. */
const MAX_PAUSE_MS = 10_000;
const RETRY_MS = 2_000;

export interface QueryOptions extends Interest {
  /** Also asks at this interval, for data that changes without a write. */
  everyMs?: number;
}

type Load<Data> = (signal: AbortSignal) => Promise<Data>;

/**
 * Calls `load` now, when the live stream reports a change of interest, and when state changes that `load` reads before
 * its first `await`. Call it while a component is created; it ends with the component.
 */
export function query<Data>(load: Load<Data>, options: QueryOptions = {}): Query<Data> {
  return new Query(load, options);
}

export class Query<Data> {
  /** The last answer. It stays while the next one is loaded, and during an outage. */
  data = $state.raw<Data>();
  error = $state.raw<ApiError>();
  /** There is no answer for the current inputs yet. */
  loading = $state(true);
  loadedAt = $state<number>();
  #refreshes = $state(0);
  /** Whether the next run has the same inputs as the last one. */
  #sameInputs = false;

  constructor(load: Load<Data>, options: QueryOptions) {
    $effect(() => {
      void this.#refreshes;
      const stop = new AbortController();
      if (!this.#sameInputs) this.loading = true;
      this.#sameInputs = false;
      void this.#follow(load, options, stop.signal);
      return () => stop.abort();
    });
  }

  /** Whether `data` may be out of date. */
  get stale(): boolean {
    return this.error !== undefined || live.lost;
  }

  /** Asks again at once. */
  refresh = () => {
    this.#sameInputs = true;
    untrack(() => this.#refreshes++);
  };

  /** One request at a time. Changes during a request or a pause cause one more. */
  async #follow(load: Load<Data>, options: QueryOptions, stop: AbortSignal) {
    let wake = () => {};
    stop.addEventListener(
      "abort",
      live.subscribe(options, () => wake()),
    );
    while (!stop.aborted) {
      const due = new Promise<void>((resolve) => (wake = resolve));
      const started = performance.now();
      await this.#ask(load, stop);
      const cost = this.error ? 0 : performance.now() - started;
      const interval = this.error ? this.error.temporary && RETRY_MS : options.everyMs;
      // The live stream wakes all queries when a hidden tab is shown again.
      const timer = interval ? setTimeout(() => document.hidden || wake(), interval) : undefined;
      const pause = Math.min(Math.max(cost * PAUSE_FACTOR, MIN_PAUSE_MS), MAX_PAUSE_MS);
      await Promise.all([due, new Promise((resolve) => setTimeout(resolve, pause))]);
      clearTimeout(timer);
    }
  }

  async #ask(load: Load<Data>, stop: AbortSignal) {
    try {
      const answer = await load(AbortSignal.any([stop, AbortSignal.timeout(TIMEOUT_MS)]));
      if (stop.aborted) return;
      [this.data, this.error, this.loadedAt] = [answer, undefined, Date.now()];
    } catch (thrown) {
      if (stop.aborted) return;
      const error = (this.error = ApiError.from(thrown));
      if (untrack(() => this.loading || !error.temporary)) this.data = undefined;
    }
    this.loading = false;
  }
}
