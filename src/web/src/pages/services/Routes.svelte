<!-- @component The requests to a service by method and path, with the worst first. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Card from "../../components/Card.svelte";
  import Table from "../../components/Table.svelte";
  import Pager from "../../list/Pager.svelte";
  import { pageOf } from "../../routing/paging";
  import RateCells, { RATE_COLUMNS } from "../../traffic/RateCells.svelte";
  import { symptoms } from "../../traffic/rates";
  import SeverityBadge from "../../traffic/SeverityBadge.svelte";

  let { routes }: { routes: Schema<"RouteTraffic">[] } = $props();

  const ROWS = 10;
</script>

<Card title="Routes" flush>
  <Table label="Routes" columns={["Route", ...RATE_COLUMNS, "Failures"]} rows={pageOf(routes, "routes", ROWS)}>
    {#snippet row(route)}
      <td><span class="mono">{route.route}</span> <SeverityBadge severity={route.severity} /></td>
      <RateCells row={route} />
      <td>{symptoms(route.traffic) || "–"}</td>
    {/snippet}
  </Table>
  <Pager total={routes.length} param="routes" size={ROWS} />
</Card>
