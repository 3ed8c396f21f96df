// An unsaved edit. It is kept in the session storage of the tab, because a manifest can contain a private key.

import { guardLeaving } from "../routing/route.svelte";
import { drafts } from "../session/drafts";

const readDrafts = (): Record<string, Version & { original: string }> => JSON.parse(drafts.get() || "{}");

interface Version {
  text: string;
  /** The stored manifest that the edit started from; absent for a new resource. */
  base?: string;
}

/** Create it while a component is created. */
export class Draft {
  text = $state("");
  base = $state<string>();
  /** The text without any edits. */
  #original = $state("");
  #name: string;

  constructor(name: string, start: Version) {
    this.#name = name;
    this.reset(start);
    const kept = readDrafts()[name];
    if (kept) this.reset({ text: kept.original, base: kept.base }, kept.text);
    $effect(() => void this.#keep());
    guardLeaving(() => this.edited && !this.#keep());
  }

  get edited(): boolean {
    return this.text !== this.#original;
  }

  /** Continues from another version, with the edits in `text` or with none. */
  reset(version: Version, text = version.text) {
    [this.text, this.base, this.#original] = [text, version.base, version.text];
  }

  /** Forgets the draft at once, so that the page can be left. */
  markSaved() {
    this.#original = this.text;
    this.#keep();
  }

  /** Returns false if the storage is full. */
  #keep(): boolean {
    try {
      const kept = this.edited ? { text: this.text, base: this.base, original: this.#original } : undefined;
      drafts.set(JSON.stringify({ ...readDrafts(), [this.#name]: kept }));
      return true;
    } catch {
      return false;
    }
  }
}
