<!-- @component The replicas that run on zone ingresses, with their lag. Nothing if there is none. For administrators. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Badge from "../../components/Badge.svelte";
  import Card from "../../components/Card.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Table from "../../components/Table.svelte";
  import { duration } from "../../text/format";

  /** A change that is younger is still on its way. */
  const BEHIND_MS = 2000;
  const raft = query((signal) => data(api.GET("/raft", { signal })), { everyMs: 2000 });

  function describeLag(lagMs: number | null | undefined): string {
    if (typeof lagMs !== "number") return "Unknown";
    if (lagMs === 0) return "None";
    return lagMs < BEHIND_MS ? `${lagMs} ms` : duration(lagMs);
  }
</script>

<Loaded query={raft}>
  {#snippet children({ ingressReplicas })}
    {#if ingressReplicas?.length}
      <Card title="Ingress replicas, which do not vote" flush>
        <Table
          label="Ingress replicas"
          columns={["Zone ingress", "Status", "Mesh", "Follows", { label: "Lag", number: true }]}
          rows={ingressReplicas}
        >
          {#snippet row({ name, address, mesh, follows, lagMs })}
            <td><strong>{name}</strong> <span class="muted">{address}</span></td>
            <td>
              {#if !follows}
                <Badge tone="bad" label="Disconnected" />
              {:else if typeof lagMs !== "number"}
                <Badge tone="warn" label="Unknown" />
              {:else if lagMs >= BEHIND_MS}
                <Badge tone="warn" label="Behind" />
              {:else}
                <Badge tone="ok" label="Up to date" />
              {/if}
            </td>
            <td>{mesh}</td>
            <td class="nowrap">{follows ?? "–"}</td>
            <td class="number">{describeLag(lagMs)}</td>
          {/snippet}
        </Table>
      </Card>
    {/if}
  {/snippet}
</Loaded>
