// The live stream, which says what has changed. A hidden tab closes it, because a browser has only six HTTP/1
// connections to a host.

import { ApiError, send, type Schema } from "./client";

/** Three heartbeats. After this silence, the control plane counts as unreachable. */
const SILENCE_MS = 6_000;
const RECONNECT_MS = 1_000;

/** The changes that a subscriber waits for. All subscribers are called when the stream reconnects. */
export interface Interest {
  kinds?: readonly string[] | "all";
  /** A proxy connected, disconnected, accepted or rejected its configuration. */
  proxies?: boolean;
}

class LiveStream {
  #last = $state.raw<Schema<"LiveEvent">>();
  #subscribers = new Map<() => void, Interest>();
  #stop = new AbortController();

  /** Why the stream is not connected. */
  error = $state.raw<ApiError>();
  /** When the data was last known to be current. */
  currentAt = $state<number>();
  revision = $derived(this.#last?.revision);
  /** Why the replica that answers may itself be out of date. */
  cutOff = $derived(this.#last?.stale);
  /** Whether everything on the page may be out of date. */
  lost = $derived(Boolean(this.error ?? this.cutOff));

  /** Returns the function that ends the subscription. */
  subscribe(interest: Interest, changed: () => void): () => void {
    this.#subscribers.set(changed, interest);
    return () => this.#subscribers.delete(changed);
  }

  disconnect = () => this.#stop.abort();

  /** Opens the stream anew, with the current token. */
  connect = async () => {
    this.#stop.abort();
    const { signal } = (this.#stop = new AbortController());
    // A tab that was hidden shows old data, and must not look current until the stream times out.
    const before = this.#last;
    setTimeout(() => {
      if (before && this.#last === before && !signal.aborted && !document.hidden)
        this.error ??= ApiError.from("No answer yet.");
    }, RECONNECT_MS);
    while (!signal.aborted && !document.hidden) {
      const error = await this.#read(signal).catch(ApiError.from);
      if (signal.aborted) return;
      this.error = error;
      if (error.denied) return;
      await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
    }
  };

  /** Returns or throws why the stream ended. */
  async #read(stop: AbortSignal): Promise<ApiError> {
    const silence = new AbortController();
    let timer = setTimeout(() => silence.abort(), SILENCE_MS);
    const { body } = await send("/_live", { signal: AbortSignal.any([stop, silence.signal]), cache: "no-store" });
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let chunk; (chunk = await reader?.read()) && !chunk.done;) {
      clearTimeout(timer);
      timer = setTimeout(() => silence.abort(), SILENCE_MS);
      const lines = (rest + chunk.value).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) if (line.startsWith("data:")) this.#receive(JSON.parse(line.slice(5)));
    }
    return ApiError.from("The stream ended.");
  }

  #receive(event: Schema<"LiveEvent">) {
    // The next request renews the token, or finds that the user must sign in.
    if (event.end?.reason === "unauthenticated") void this.connect();
    if (event.end) return;
    const reload = event.reload || Boolean(event.stale) !== Boolean(this.cutOff);
    const proxiesChanged = event.proxies !== this.#last?.proxies;
    [this.#last, this.error] = [event, undefined];
    if (!event.stale) this.currentAt = Date.now();
    for (const [changed, { kinds, proxies }] of this.#subscribers) {
      const named = event.kinds.some((kind) => kinds === "all" || kinds?.includes(kind));
      if (reload || named || (proxies && proxiesChanged)) changed();
    }
  }
}

export const live = new LiveStream();
