<!-- @component The proxies of a change, as cells by zone or as a table. -->
<script lang="ts">
  import Badge from "../../../components/Badge.svelte";
  import Filter from "../../../list/Filter.svelte";
  import Pager from "../../../list/Pager.svelte";
  import Table from "../../../components/Table.svelte";
  import { links } from "../../../routing/links";
  import { paging } from "../../../routing/paging";
  import { route } from "../../../routing/route.svelte";
  import { count } from "../../../text/format";
  import CellDetails from "./CellDetails.svelte";
  import CellGrid from "./CellGrid.svelte";
  import { STATE_NAMES, STATES, type Cell } from "./cells";

  let { cells }: { cells: Cell[] } = $props();
  const asTable = $derived(route.get("view") === "table");
  const byState = $derived(Map.groupBy(cells, (cell) => cell.state));
  const worstFirst = $derived(STATE_NAMES.flatMap((state) => byState.get(state) ?? []));
  const [id, text] = $derived([route.get("proxy"), route.get("q")]);
  const selected = $derived(cells.find((cell) => cell.id === id) ?? worstFirst[0]);
  const pitch = $derived(cells.length <= 150 ? 38 : cells.length <= 1500 ? 16 : 8);
</script>

<div class="row spread">
  <div class="row">
    {#each STATE_NAMES.filter((state) => byState.has(state)) as state (state)}
      <Badge tone={STATES[state].tone} label="{STATES[state].label}: {count(byState.get(state)?.length ?? 0)}" />
    {/each}
  </div>
  <div class="row">
    {#if asTable}<Filter label="Proxy or zone" />{/if}
    <button aria-pressed={!asTable} onclick={() => route.set({ view: "" })}>Cells</button>
    <button aria-pressed={asTable} onclick={() => route.set({ view: "table" })}>Table</button>
  </div>
</div>

{#snippet name(cell: Cell)}
  <a href={links.proxy(cell.mesh, cell.name)}>{cell.name}</a>
  {#if cell.zone}<span class="muted">in zone {cell.zone}</span>{/if}
{/snippet}

{#if asTable}
  {const rows = $derived(worstFirst.filter((cell) => cell.id.includes(text)))}
  {const { offset, size } = $derived(paging())}
  <Table
    label="Proxies"
    columns={["Proxy", "State", "Details"]}
    rows={rows.slice(offset, offset + size)}
    key={(cell) => cell.id}
  >
    {#snippet row(cell)}
      <td class="nowrap">{@render name(cell)}</td>
      <td><Badge tone={STATES[cell.state].tone} label={STATES[cell.state].label} /></td>
      <td class="details"><CellDetails {cell} /></td>
    {/snippet}
    {#snippet empty()}<p class="muted">No proxy matches. Shorten the filter.</p>{/snippet}
  </Table>
  <Pager total={rows.length} />
{:else}
  <div class="columns">
    {#each Map.groupBy(cells, (cell) => cell.zone) as [zone, members] (zone)}
      <CellGrid
        label="{zone ? `Zone ${zone}: ` : ''}{count(members.length, 'proxy')}"
        cells={members}
        {pitch}
        {selected}
        onselect={(cell) => route.set({ proxy: cell.id })}
      />
    {/each}
  </div>
  {#if selected}
    <section class="stack tight" aria-label="Selected proxy">
      <div class="row">
        <Badge tone={STATES[selected.state].tone} label={STATES[selected.state].label} />
        {@render name(selected)}
      </div>
      <CellDetails cell={selected} />
    </section>
  {/if}
{/if}

<style>
  .details {
    min-width: 280px;
  }
  section {
    padding: 12px;
    border: 1px solid var(--border);
    border-radius: var(--radius);
    background: var(--page);
  }
  /* In a narrow window it would cover whole zones. */
  @media (width > 900px) {
    section {
      position: sticky;
      bottom: 0;
    }
  }
</style>
