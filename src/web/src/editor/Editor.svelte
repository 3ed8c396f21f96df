<!-- @component Edits one resource in a form and as YAML. The YAML text is the draft; the form only edits that text. -->
<script lang="ts">
  import { untrack } from "svelte";
  import type { Schema } from "../api/client";
  import Badge from "../components/Badge.svelte";
  import Card from "../components/Card.svelte";
  import Notice from "../components/Notice.svelte";
  import type { Fields } from "../manifest/field-path";
  import { schemaForPlatform, type FieldSchema } from "../manifest/field-schema";
  import { nameOf, yamlForPlatform, type ResourceName } from "../manifest/forms";
  import { incomingChanges } from "../manifest/merge";
  import { parseManifest, rangeOf } from "../manifest/yaml-text";
  import PreviewAndSave from "../preview/PreviewAndSave.svelte";
  import { links } from "../routing/links";
  import { navigate } from "../routing/route.svelte";
  import { count } from "../text/format";
  import Conflict from "./Conflict.svelte";
  import { Draft } from "./draft.svelte";
  import FormField from "./FormField.svelte";
  import { validation } from "./validation.svelte";
  import YamlEditor from "./YamlEditor.svelte";

  interface Props {
    /** Its name is empty for a new resource. */
    resource: ResourceName;
    current: Schema<"ManifestReport">;
    schema: FieldSchema;
    /** The first text of a new resource. */
    starter: string;
    /** Reads `current` again. */
    refresh: () => void;
  }
  let { resource, current, schema: ofKind, starter, refresh }: Props = $props();

  const stored = $derived(current.stored?.manifest);
  const newest = $derived({ text: stored ? yamlForPlatform(stored, current) : starter, base: stored });
  const draft = untrack(() => new Draft(JSON.stringify([resource, resource.name ? "" : starter]), newest));
  const parsed = $derived(parseManifest(draft.text));
  let lastValid: Fields = {};
  const fields = $derived((lastValid = parsed.fields ?? lastValid));
  const named = $derived({ ...nameOf(fields), mesh: nameOf(fields).mesh || (resource.mesh && "default") });
  const schema = $derived(named.type === resource.type ? schemaForPlatform(ofKind, current) : {});
  const create = $derived(
    !draft.base || (["type", "mesh", "name"] as const).some((part) => named[part] !== resource[part]),
  );
  const outdated = $derived(!create && stored !== draft.base);
  const check = validation(() => ({ text: draft.text, create, platform: current }));
  const errors = $derived(check.data?.errors ?? []);
  const marks = $derived(
    parsed.fields ? errors.map(({ path, message }) => ({ ...rangeOf(draft.text, path), message })) : parsed.errors,
  );
  const mayPreview = $derived(parsed.fields && !outdated && (create || draft.edited));
  /** The preview is shown only while the draft has this text. */
  let previewed = $state.raw<{ text: string; base?: string }>();

  $effect(() => {
    if (!stored || stored === draft.base) return;
    // A draft outlives its rollout, which may be reverted. It ends when the stored version has all its edits.
    const [base, theirs] = [yamlForPlatform(draft.base ?? "", current), newest.text].map(
      (it) => parseManifest(it).fields,
    );
    const isStored = !previewed && parsed.fields && !incomingChanges(base, theirs, parsed.fields).length;
    if (!draft.edited || isStored) draft.reset(newest);
  });
  $effect(() => {
    // On Kubernetes, the preview stays to see the user's own kubectl arrive.
    if (previewed?.text !== draft.text || previewed.base !== draft.base || (outdated && !current.kubernetes))
      previewed = undefined;
  });

  function preview() {
    if (mayPreview) previewed = { text: draft.text, base: draft.base };
  }

  function onsaved(revision: number) {
    draft.markSaved();
    navigate(links.change(revision));
  }

  function onconflict() {
    if (outdated) previewed = undefined;
    refresh();
  }

  const reveal = (element: HTMLElement) => element.scrollIntoView({ block: "nearest" });
</script>

<svelte:window onkeydown={(event) => event.key === "Enter" && (event.ctrlKey || event.metaKey) && preview()} />

{#if outdated && stored && !previewed}
  {#key stored}
    <div {@attach reveal}>
      <Conflict
        base={yamlForPlatform(draft.base ?? "", current)}
        mine={draft.text}
        theirs={newest.text}
        history={links.changes({ ...resource })}
        onmerged={(text) => draft.reset(newest, text)}
      />
    </div>
  {/key}
{:else if outdated && !stored}
  <Notice title="This resource was deleted while you edited it">
    <a href={links.changes({ ...resource })}>See who deleted it</a>, or
    <button onclick={() => draft.reset(newest, draft.text)}>Continue with a new resource</button>
  </Notice>
{:else if resource.name && !stored}
  <Notice tone="info">{resource.type} {resource.name} does not exist. Saving creates it.</Notice>
{/if}

<div class={["editor", { short: previewed }]}>
  <section aria-label="Form">
    <header class="row spread">
      <h2>Form</h2>
      {#if !parsed.fields}<small class="muted">Correct the YAML to use the form</small>{/if}
    </header>
    <div class="form" inert={!parsed.fields}>
      <FormField bind:text={draft.text} path={[]} {schema} value={fields} {errors} />
    </div>
  </section>
  <section aria-label="YAML editor">
    <header class="row spread">
      <h2>YAML</h2>
      <small class="muted"><kbd>Ctrl Space</kbd> completes, <kbd>Ctrl ]</kbd> indents</small>
    </header>
    <YamlEditor bind:text={draft.text} {schema} errors={marks} />
  </section>
  <footer class="row">
    <button class={{ primary: !previewed }} disabled={!mayPreview} title="Ctrl Enter" onclick={preview}>Preview</button>
    {#if draft.edited}<button onclick={() => confirm("Discard your changes?") && draft.reset(newest)}>
        Discard draft
      </button>{/if}
    <span role="status">
      {#if marks.length}<Badge tone="bad" label={count(marks.length, "error")} />
      {:else if check.stale}<Badge tone="warn" label="Not checked" /> <small>{check.error?.message}</small>
      {:else if check.data?.text === draft.text}<Badge tone="ok" label="Valid" />
      {:else}<Badge label="Checking" />{/if}
    </span>
    <small class="muted">
      {#if draft.edited}Not saved. This tab keeps your draft.{/if}
      {#if create && draft.base && parsed.fields}<strong>This creates a copy, and {resource.name} stays.</strong>{/if}
    </small>
  </footer>
</div>

{#if previewed?.text === draft.text}
  <div class="preview" {@attach reveal}>
    <Card title="Preview">
      <PreviewAndSave
        write={{ verb: "apply", ...named, document: previewed.text, create, base: create ? undefined : previewed.base }}
        {onsaved}
        {onconflict}
      />
    </Card>
  </div>
{/if}

<style>
  .editor {
    display: grid;
    grid-template-columns: minmax(0, 6fr) minmax(0, 5fr);
    border: 1px solid var(--border);
    border-radius: var(--radius);
    background: var(--surface);
  }
  section {
    display: flex;
    flex-direction: column;
    height: max(380px, 100vh - 250px);
    border-bottom: 1px solid var(--border);
  }
  .short section {
    height: 380px;
  }
  section + section {
    border-left: 1px solid var(--border);
  }
  header {
    padding: 8px 16px;
    border-bottom: 1px solid var(--border);
  }
  .form {
    container-type: inline-size;
    padding: 12px 8px 12px 16px;
    overflow: auto;
    font-size: 0.8125rem;
  }
  .form[inert] {
    opacity: 0.5;
  }
  footer {
    grid-column: 1 / -1;
    padding: 10px 16px;
  }
  .preview {
    min-height: 380px;
  }

  @media (width < 900px) {
    .editor {
      grid-template-columns: minmax(0, 1fr);
    }
    section + section {
      border-left: none;
    }
  }
</style>
