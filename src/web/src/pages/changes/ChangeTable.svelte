<!-- @component A list of changes, newest first. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Empty from "../../components/Empty.svelte";
  import Table from "../../components/Table.svelte";
  import { links } from "../../routing/links";
  import Time from "../../text/Time.svelte";
  import { changeLink, changeTitle } from "./history";

  let { entries, filtered = false }: { entries: Schema<"HistoryEntry">[]; filtered?: boolean } = $props();
</script>

<Table label="Changes" columns={["Change", "When", "Who", "Where", { label: "Revision", number: true }]} rows={entries}>
  {#snippet row(entry)}
    <td class="change">
      <a href={changeLink(entry)}>{changeTitle(entry)}</a>
      {#if entry.action === "updated"}<div class="muted mono">{entry.fields?.join(", ")}</div>{/if}
    </td>
    <td><Time at={entry.time} /></td>
    <td class="nowrap">
      {#if entry.author}<a class="muted" href={links.changes({ author: entry.author })}>{entry.author}</a>{:else}<span
          class="muted"
        >
          not shown
        </span>{/if}
    </td>
    <td class="muted nowrap">{[entry.mesh, entry.zone && `zone ${entry.zone}`].filter(Boolean).join(", ")}</td>
    <td class="number muted">{entry.revision}</td>
  {/snippet}
  {#snippet empty()}
    {#if filtered}
      <Empty title="No change matches">Names must match exactly. <a href={links.changes()}>Show all changes</a></Empty>
    {:else}
      <Empty title="No changes are recorded">
        They appear here when somebody writes a resource, such as a <a href={links.policies()}>policy</a>.
      </Empty>
    {/if}
  {/snippet}
</Table>

<style>
  .change {
    min-width: 220px;
    overflow-wrap: anywhere;
  }
</style>
