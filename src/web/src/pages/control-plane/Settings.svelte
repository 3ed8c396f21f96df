<!-- @component The settings of the replica that serves the page. The control plane hides secret values. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Card from "../../components/Card.svelte";
  import Empty from "../../components/Empty.svelte";
  import Filter from "../../list/Filter.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Table from "../../components/Table.svelte";
  import { route } from "../../routing/route.svelte";

  const settings = query(async (signal) => flatten(await data(api.GET("/config", { signal }))));
  const filter = $derived(route.get("q").toLowerCase());

  function flatten(value: unknown, path: string[] = []): { key: string; value: string }[] {
    if (typeof value !== "object" || !value || Array.isArray(value))
      return [{ key: path.join("."), value: JSON.stringify(value) }];
    return Object.entries(value).flatMap(([name, child]) => flatten(child, [...path, name]));
  }
</script>

<Card title="Settings of this replica" flush>
  {#snippet actions()}<Filter label="Filter by key" />{/snippet}
  <Loaded query={settings}>
    {#snippet children(all)}
      <Table
        label="Settings"
        columns={["Key", "Value"]}
        rows={all.filter(({ key }) => key.toLowerCase().includes(filter))}
      >
        {#snippet row({ key, value })}
          <td class="mono">{key}</td>
          <td class="mono">{value}</td>
        {/snippet}
        {#snippet empty()}<Empty title="No setting matches">Try a shorter part of its key.</Empty>{/snippet}
      </Table>
    {/snippet}
  </Loaded>
</Card>

<style>
  td {
    width: 50%;
    overflow-wrap: anywhere;
  }
</style>
