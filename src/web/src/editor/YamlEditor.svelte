<!-- @component The YAML of a draft, with completion, and its errors in the text and as a list. -->
<script lang="ts">
  import { untrack } from "svelte";
  import type { FieldSchema } from "../manifest/field-schema";
  import type { TextError } from "../manifest/yaml-text";
  import { YamlView } from "./codemirror";

  let { text = $bindable(), schema, errors }: { text: string; schema: FieldSchema; errors: TextError[] } = $props();
  let view = $state.raw<YamlView>();

  function mount(host: HTMLElement) {
    view = untrack(
      () =>
        new YamlView(
          host,
          text,
          () => schema,
          (typed) => (text = typed),
        ),
    );
    return () => view?.destroy();
  }
  $effect(() => view?.setText(text));
  $effect(() => view?.setErrors(errors));
</script>

<div {@attach mount}></div>
{#if errors.length}
  <ul aria-label="Errors">
    {#each errors as error}
      <li>
        <button class="quiet" onclick={() => view?.select(error)}>
          Line {text.slice(0, error.from).split("\n").length}
        </button>
        {error.message}
      </li>
    {/each}
  </ul>
{/if}

<style>
  div {
    flex: 1;
    min-height: 0;
  }
  ul {
    max-height: 35%;
    padding: 4px 10px;
    overflow: auto;
    background: var(--bad-soft);
    color: var(--bad);
    font-size: 0.8125rem;
    list-style: none;
  }
  button.quiet {
    color: inherit;
    text-decoration: underline;
  }
</style>
