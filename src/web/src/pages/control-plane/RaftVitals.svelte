<!-- @component The load and the latencies of the replicas of a Raft group. For administrators. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Card from "../../components/Card.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Table from "../../components/Table.svelte";
  import Command from "../../text/Command.svelte";
  import { count } from "../../text/format";

  const vitals = query((signal) => data(api.GET("/raft/vitals", { signal })), { everyMs: 2000 });
  const numbers = ["Proxies", "Revision", "Write (p99)", "Disk sync (p99)", "Write to proxy (p99)"];
</script>

<Card title="Load and latency" flush>
  {#snippet actions()}<Command command="kumactl status" />{/snippet}
  <Loaded query={vitals}>
    {#snippet children({ items })}
      <Table
        label="Load and latency"
        columns={["Replica", ...numbers.map((label) => ({ label, number: true }))]}
        rows={items}
      >
        {#snippet row(replica)}
          <td><strong>{replica.address || replica.id}</strong></td>
          <td class="number">{replica.proxies === undefined ? "–" : count(replica.proxies)}</td>
          <td class="number">{replica.revision ?? "–"}</td>
          {#each [replica.commit, replica.fsync, replica.propagation] as latency}
            <td class="number">{latency?.p99Us ? `${(latency.p99Us / 1000).toFixed(1)} ms` : "–"}</td>
          {/each}
        {/snippet}
      </Table>
    {/snippet}
  </Loaded>
</Card>
