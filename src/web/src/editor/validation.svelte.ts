// Has the control plane check a draft while the user types.

import { query } from "../api/query.svelte";
import { locateError, type FieldError } from "../manifest/field-path";
import { forPlatform, type Platform } from "../manifest/forms";
import { parseManifest, toJson } from "../manifest/yaml-text";
import { requestPreview } from "../preview/write";

/** A pause in typing. Without it, each half-typed word would be an error. */
const PAUSE_MS = 300;

/** Call it while a component is created. */
export function validation(input: () => { text: string; create: boolean; platform: Platform }) {
  return query(async (signal): Promise<{ text: string; errors: FieldError[] }> => {
    const { text, create, platform } = input();
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    signal.throwIfAborted();
    const { fields } = parseManifest(text);
    if (!fields) return { text, errors: [] };
    const request = toJson({ apply: [forPlatform(fields, platform)] });
    const [outcome] = (await requestPreview(request, { signal, effects: false })).resources;
    const isTaken = create && (outcome?.action === "updated" || outcome?.action === "unchanged");
    const errors = isTaken
      ? [{ field: "name", message: "already exists: choose another name" }]
      : (outcome?.errors ?? []);
    return { text, errors: errors.map((error) => locateError(fields, error)) };
  });
}
