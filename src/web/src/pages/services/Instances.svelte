<!-- @component Where the calls to a service went, with the most failures first. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Badge from "../../components/Badge.svelte";
  import Card from "../../components/Card.svelte";
  import Table from "../../components/Table.svelte";
  import Pager from "../../list/Pager.svelte";
  import { links } from "../../routing/links";
  import { pageOf } from "../../routing/paging";
  import { session } from "../../session/session.svelte";
  import RateCells, { RATE_COLUMNS } from "../../traffic/RateCells.svelte";
  import { symptoms } from "../../traffic/rates";
  import SeverityBadge from "../../traffic/SeverityBadge.svelte";

  let { instances }: { instances: Schema<"InstanceTraffic">[] } = $props();

  const ROWS = 10;
  const ROLES = { zoneIngress: "Zone ingress", zoneEgress: "Zone egress", address: "Address" };
</script>

<Card title="Instances" flush>
  <Table
    label="Instances"
    columns={["Name", "Zone", ...RATE_COLUMNS, "Failures"]}
    rows={pageOf(instances, "instances", ROWS)}
  >
    {#snippet row({ name, role, zone, dataplane, plaintext, severity, traffic })}
      <td class="nowrap">
        {#if dataplane}<a href={links.proxy(session.mesh, dataplane)}>{name}</a>{:else}{name}{/if}
        <SeverityBadge {severity} />
        {#if plaintext}
          <Badge tone="warn" label="No sidecar, plaintext" />
        {:else if role !== "instance"}
          <Badge label={ROLES[role]} />
        {/if}
      </td>
      <td class="nowrap">{zone}</td>
      <RateCells row={{ severity, traffic }} />
      <td>{symptoms(traffic) || "–"}</td>
    {/snippet}
  </Table>
  <Pager total={instances.length} param="instances" size={ROWS} />
</Card>
