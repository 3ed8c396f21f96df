<!-- @component All callers of a service, or all services in its scope, with the deciding rules and the traffic. -->
<script lang="ts">
  import type { Schema } from "../../../api/client";
  import Badge from "../../../components/Badge.svelte";
  import Card from "../../../components/Card.svelte";
  import Empty from "../../../components/Empty.svelte";
  import Pager from "../../../list/Pager.svelte";
  import Table from "../../../components/Table.svelte";
  import PolicyLink from "../../../explain/PolicyLink.svelte";
  import { links } from "../../../routing/links";
  import { route } from "../../../routing/route.svelte";
  import { rate, volume } from "../../../traffic/rates";
  import { ACCESS, callOf, edgesOf, type Side } from "./calls";
  import { place } from "../names";

  let { neighbors, report }: { neighbors: Schema<"ServiceNeighbors">; report?: Schema<"TrafficReport"> } = $props();
  const side: Side = $derived(route.get("tab") === "callees" ? "callees" : "callers");
  const edges = $derived(edgesOf(side, report));
  const rows = $derived(
    neighbors[side].items.map((it) => callOf(side, it, edges, neighbors.workloads[0], report?.failedCalls)),
  );
  const NUMBERS = ["Traffic", "Errors/s", "Denied/s"].map((label) => ({ label, number: true }));
</script>

<Card flush>
  <Table
    label={side === "callers" ? "Possible callers" : "Services in scope"}
    columns={["Name", "Zone", "Access", "Decided by", ...NUMBERS, { label: "Explanation", hidden: true }]}
    {rows}
  >
    {#snippet row(call)}
      {const { name, zone, service, spiffeId, access, decisions } = $derived(call.neighbor)}
      {const differ = $derived(decisions.some((it) => it.message !== decisions[0]?.message))}
      <td title={spiffeId}>
        {#if service}<a href={links.kri(service)}>{name}</a>{:else}{name}{/if}
      </td>
      <td>{zone || place(zone, service)}</td>
      <td><Badge {...ACCESS[access]} /></td>
      <td class="rules">
        {#each differ ? decisions : decisions.slice(0, 1) as { port, zone, access, message, missing }}
          <p>
            {#if differ}<span class="muted">Port {port} in {zone}, {access.allowed ? "allowed" : "denied"}:</span>{/if}
            {#if access.rule}<PolicyLink policy={access.rule} />{:else}<span class="muted">
                {missing ? "No permission matches" : message}
              </span>{/if}
          </p>
        {:else}
          <span class="muted">No ready proxy in the zones that answered</span>
        {/each}
      </td>
      <td class="number">{(call.traffic && volume(call.traffic)) || "–"}</td>
      <td class="number">{rate(call.traffic?.errors)}</td>
      <td class="number">{rate(call.traffic?.denied)}</td>
      <td>
        {#if call.href}<a href={call.href}>Why<span class="sr-only">: {name}</span>?</a>{/if}
      </td>
    {/snippet}
    {#snippet empty()}
      <Empty title="Nothing to show">
        {#if route.get("neighbor")}
          No name contains this text.
        {:else if side === "callers"}
          Permissions are checked by the proxies of the service or by a zone egress, and no ready one is known here.
        {:else}
          No proxy of this service is known to have an outbound, or a <a href={links.policies({ kind: "MeshScope" })}>
            MeshScope
          </a> with a service.
        {/if}
      </Empty>
    {/snippet}
  </Table>
  <Pager total={neighbors[side].total} />
</Card>

<style>
  .rules {
    min-width: 240px;
  }
</style>
