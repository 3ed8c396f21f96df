<!-- @component Examples of the calls to a service that failed. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Card from "../../components/Card.svelte";
  import Table from "../../components/Table.svelte";
  import Pager from "../../list/Pager.svelte";
  import { pageOf } from "../../routing/paging";
  import Time from "../../text/Time.svelte";

  let { calls }: { calls: Schema<"FailedCall">[] } = $props();

  const ROWS = 5;
</script>

<Card title="Recent failed calls" flush>
  {#snippet actions()}<small class="muted">Examples from the last hour</small>{/snippet}
  <Table
    label="Recent failed calls"
    columns={["Time", "Caller", "Instance", "Request", "Status", "Cause"]}
    rows={pageOf(calls, "failed", ROWS)}
  >
    {#snippet row({ time, caller, instance, method, path, status, label, detail })}
      <td><Time at={time} /></td>
      <td>{caller || "–"}</td>
      <td>{instance || "–"}</td>
      <td class="mono long">{`${method} ${path}`.trim() || "–"}</td>
      <td>{status ?? "–"}</td>
      <td class="long">{label} <code class="muted">{detail}</code></td>
    {/snippet}
  </Table>
  <Pager total={calls.length} param="failed" size={ROWS} />
</Card>

<style>
  .long {
    min-width: 180px;
    overflow-wrap: anywhere;
  }
</style>
