<!-- @component The input for a string, a number, a boolean, or one of several choices. -->
<script lang="ts">
  import { choicesOf, typedValue, type FieldSchema } from "../manifest/field-schema";

  interface Props {
    id: string;
    label: string;
    schema: FieldSchema;
    value: unknown;
    invalid: boolean;
    onchange: (value: unknown) => void;
  }
  let { id, label, schema, value, invalid, onchange }: Props = $props();
  const text = $derived(String(value ?? ""));
  const choices = $derived(choicesOf(schema));
  const attributes = $derived({ id, "aria-label": label, "aria-invalid": invalid, "aria-describedby": `${id}-help` });
  const change = (typed: string) => onchange(typedValue(schema, typed));

  /** Certificates and patches have several lines, but Enter must not add one to a name. */
  function onkeydown(event: KeyboardEvent) {
    if (event.key === "Enter" && !event.shiftKey && !text.includes("\n")) event.preventDefault();
  }
</script>

{#if choices.length}
  <select {...attributes} value={text} onchange={(event) => change(event.currentTarget.value)}>
    {#each new Set([...choices, text]) as choice (choice)}<option>{choice}</option>{/each}
  </select>
{:else}
  <textarea
    {...attributes}
    class="mono"
    rows={text.split("\n").length}
    spellcheck="false"
    placeholder={schema.format === "go-duration" ? "such as 500ms or 30s" : ""}
    value={text}
    oninput={(event) => change(event.currentTarget.value)}
    {onkeydown}></textarea>
{/if}

<style>
  select,
  textarea {
    width: 100%;
    min-height: 28px;
    padding: 3px 8px;
  }
  textarea {
    field-sizing: content;
    resize: none;
  }
</style>
