<!-- @component A table that scrolls sideways in a narrow window. `row` renders the cells of one row. -->
<script lang="ts" generics="Row">
  import type { Snippet } from "svelte";

  interface Props {
    label: string;
    /** The cells of a `number` column need the class `number`. */
    columns: (string | { label: string; number?: boolean; hidden?: boolean })[];
    rows: readonly Row[];
    key?: (row: Row) => unknown;
    row: Snippet<[Row]>;
    /** Replaces a table without rows. */
    empty?: Snippet;
  }
  let { label, columns, rows, key, row, empty }: Props = $props();
  const headers = $derived(columns.map((column) => (typeof column === "string" ? { label: column } : column)));
</script>

{#if empty && !rows.length}
  {@render empty()}
{:else}
  <!-- svelte-ignore a11y_no_noninteractive_tabindex (the keyboard must be able to scroll it) -->
  <div tabindex="0">
    <table aria-label={label}>
      <thead>
        <tr>
          {#each headers as { label, number, hidden }}
            <th scope="col" class={{ number }}><span class={{ "sr-only": hidden }}>{label}</span></th>
          {/each}
        </tr>
      </thead>
      <tbody>
        {#each rows as item, index (key ? key(item) : index)}
          <tr>{@render row(item)}</tr>
        {/each}
      </tbody>
    </table>
  </div>
{/if}

<style>
  div {
    position: relative;
    overflow-x: auto;
  }
  tr :global(td:first-child > a) {
    font-weight: 500;
  }
</style>
