<!-- @component A field of the form with all that it contains. Fields that are not set are buttons that add them. -->
<script lang="ts">
  import { tick } from "svelte";
  import Icon from "../components/Icon.svelte";
  import { fieldsOf, formatPath, isFields, valueAt, type FieldError, type Path } from "../manifest/field-path";
  import { initialValue, schemaAt, type FieldSchema } from "../manifest/field-schema";
  import { renameField, setField, sortAsWritten } from "../manifest/yaml-text";
  import Prose from "../text/Prose.svelte";
  import FormField from "./FormField.svelte";
  import ValueInput from "./ValueInput.svelte";

  interface Props {
    /** The YAML of the whole manifest. */
    text: string;
    path: Path;
    schema: FieldSchema;
    value: unknown;
    errors: FieldError[];
    /** Absent for a required field. */
    onremove?: () => void;
    /** For an entry of a map. Returns why the name cannot be used, or "". */
    onrename?: (name: string) => string;
  }
  let { text = $bindable(), path, schema, value, errors, onremove, onrename }: Props = $props();
  const id = $props.id();
  let children = $state<HTMLElement>();

  const label = $derived(formatPath(path));
  const key = $derived(path.at(-1));
  const isList = $derived(Array.isArray(value) || (value === null && schema.type === "array"));
  const isGroup = $derived(isList || isFields(value) || (value === null && schema.type === "object"));
  const names = $derived(Object.keys(fieldsOf(value)));
  // An entry of a map must stay in its place while its name is typed.
  const keys: Path = $derived(
    Array.isArray(value) ? [...value.keys()] : schema.additionalProperties ? sortAsWritten(text, path, names) : names,
  );
  const missing = $derived(
    isList ? [] : Object.entries(schema.properties ?? {}).filter(([name]) => !keys.includes(name)),
  );
  const own = $derived(errors.filter((error) => formatPath(error.path) === label));

  async function add(child: string | number) {
    text = setField(text, [...path, child], initialValue(schemaAt(schema, [child])));
    await tick();
    const added = children?.lastElementChild?.previousElementSibling;
    added?.querySelector<HTMLElement>("input, select, textarea, .add")?.focus();
  }

  async function remove(child: string | number) {
    text = setField(text, [...path, child], undefined);
    await tick();
    children?.lastElementChild?.querySelector("button")?.focus();
  }

  function rename(child: string | number, name: string): string {
    if (name !== child && keys.includes(name)) return `${name} is already in the list.`;
    text = renameField(text, [...path, child], name);
    return "";
  }

  function typeName({ currentTarget: input }: { currentTarget: HTMLInputElement }) {
    input.setCustomValidity(onrename?.(input.value) ?? "");
    input.reportValidity();
  }
</script>

{#snippet help()}
  <small id="{id}-help" class="muted">
    {#each own as { message }}<strong>{message}</strong>{/each}
    {#if typeof key === "string"}<Prose text={schema.description ?? ""} />{/if}
  </small>
{/snippet}

<div role={isGroup && label ? "group" : undefined} aria-label={isGroup && label ? label : undefined}>
  {#if key === undefined}
    {#if own.length}{@render help()}{/if}
  {:else}
    {const title = $derived(typeof key === "number" ? `Item ${key + 1}` : key)}
    <div class={isGroup ? "heading" : "line"}>
      {#if onrename}
        <input
          class="mono"
          aria-label="Name of {label}"
          placeholder="name"
          value={key}
          oninput={typeName}
          onblur={(event) => (event.currentTarget.value = title)}
        />
      {:else if isGroup}
        <b>{title}</b>
      {:else}
        <label for={id}>{title}</label>
      {/if}
      {#if !isGroup}
        <ValueInput
          {id}
          {label}
          {schema}
          {value}
          invalid={own.length > 0}
          onchange={(typed) => (text = setField(text, path, typed))}
        />
      {/if}
      {@render help()}
      {#if onremove}
        <button class="quiet remove" aria-label="Remove {label}" title="Remove" onclick={onremove}>
          <Icon name="close" size={12} />
        </button>
      {/if}
    </div>
  {/if}
  {#if isGroup}
    <div class={["children", { nested: label && label !== "spec" }]} bind:this={children}>
      {#each keys as child}
        {const field = $derived({
          schema: schemaAt(schema, [child]),
          value: valueAt(value, [child]),
          path: [...path, child],
        })}
        {#if field.schema.const !== field.value}
          <FormField
            bind:text
            {...field}
            {errors}
            onremove={schema.required?.includes(String(child)) ? undefined : () => remove(child)}
            onrename={schema.additionalProperties && ((name) => rename(child, name))}
          />
        {/if}
      {/each}
      <div class="additions">
        {#each missing as [name, { description }] (name)}
          <button
            class="add"
            aria-label="Add {formatPath([...path, name])}"
            title={description}
            onclick={() => add(name)}
          >
            + {name}
          </button>
        {/each}
        {#if isList || (schema.additionalProperties && !keys.includes(""))}
          <button class="add" aria-label="Add an item to {label}" onclick={() => add(isList ? keys.length : "")}>
            + item
          </button>
        {/if}
      </div>
    </div>
  {/if}
</div>

<style>
  .line,
  .heading {
    display: grid;
    align-items: baseline;
    gap: 2px 8px;
  }
  .line {
    grid-template-columns: minmax(0, 1fr) 55cqw 26px;
  }
  .heading {
    grid-template-columns: auto minmax(0, 1fr) 26px;
    padding: 4px 0 2px;
  }
  .line small {
    grid-column: 2;
  }
  .remove {
    grid-area: 1 / 3;
    align-self: start;
    min-height: 24px;
  }
  b {
    font-weight: 600;
  }
  strong {
    display: block;
    color: var(--bad);
  }
  input {
    min-height: 28px;
    padding: 3px 8px;
  }
  .children {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: 4px;
  }
  .nested {
    margin-left: 2px;
    padding: 2px 0 0 10px;
    border-left: 1px solid var(--border);
  }
  .additions {
    display: flex;
    flex-wrap: wrap;
    gap: 0 4px;
  }
  .additions:not(:has(button)) {
    display: none;
  }
  .add {
    min-height: 24px;
    padding: 0 4px;
    border: none;
    color: var(--accent);
    font-size: 0.75rem;
    font-weight: 400;
  }

  @container (width < 460px) {
    .line {
      grid-template-columns: minmax(0, 1fr) 0 26px;
    }
    .line small,
    .line > :global(:is(select, textarea)) {
      grid-column: 1 / -1;
    }
    .nested {
      margin: 0;
      padding-left: 6px;
    }
  }
</style>
