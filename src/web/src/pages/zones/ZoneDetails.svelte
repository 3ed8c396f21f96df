<!-- @component What the global control plane knows of one zone: its progress, refused resources and connections. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Answer from "../../components/Answer.svelte";
  import Card from "../../components/Card.svelte";
  import Empty from "../../components/Empty.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Table from "../../components/Table.svelte";
  import { links } from "../../routing/links";
  import { session } from "../../session/session.svelte";
  import Prose from "../../text/Prose.svelte";
  import Time from "../../text/Time.svelte";
  import { queryZones, refusals } from "./zone-status";

  let { name }: { name: string } = $props();
  const zones = queryZones();
  const zone = $derived(zones.data?.items.find((zone) => zone.name === name));
  const overview = query((signal) => data(api.GET("/zones/{name}/_overview", { params: { path: { name } }, signal })), {
    kinds: ["ZoneInsight"],
  });
</script>

<Loaded query={zones}>
  {#if zone}
    <Answer {...zone.verdict}><Prose text={zone.verdict.detail} /></Answer>
    {#if refusals(zone).length}
      <Card title="Refused resources" flush>
        <Table label="Refused resources" columns={["Resource", "Refused by", "Reason"]} rows={refusals(zone)}>
          {#snippet row(refusal)}
            <td><a href={links.resource(refusal)}>{refusal.type} {refusal.name}</a></td>
            <td>{refusal.by}</td>
            <td><Prose text={refusal.reason} /></td>
          {/snippet}
        </Table>
      </Card>
    {/if}
    <div class="columns">
      <Card title="State">
        <dl class="facts">
          <dt>{zone.online ? "Connected" : "Connection lost"}</dt>
          <dd><Time at={zone.since} /></dd>
          {#if zone.online}
            <dt>Revision sent</dt>
            <dd>{zone.sent}</dd>
            <dt>Stored in the zone</dt>
            <dd>{zone.received}</dd>
            <dt>Run by its proxies</dt>
            <dd>{zone.acknowledged ?? "Not reported"}</dd>
            <dt>Version</dt>
            <dd>{zone.version}</dd>
          {/if}
          <dt>In mesh {session.mesh}</dt>
          <dd>
            <a href={links.proxies({ zone: name })}>Its proxies</a>,
            <a href={links.services({ zone: name })}>its services</a>
          </dd>
        </dl>
      </Card>
      <Card title="Recent connections" flush>
        <Loaded query={overview}>
          {#snippet children({ zoneInsight })}
            <Table
              label="Recent connections"
              columns={["Started", "Ended", "Global replica"]}
              rows={zoneInsight?.subscriptions?.toReversed() ?? []}
            >
              {#snippet row({ connectTime, disconnectTime, globalInstanceId })}
                <td><Time at={connectTime} /></td>
                <td>
                  {#if disconnectTime}<Time at={disconnectTime} />{:else}–{/if}
                </td>
                <td>{globalInstanceId}</td>
              {/snippet}
              {#snippet empty()}<Empty title="It has never connected">The log of its kuma-cp says why.</Empty>{/snippet}
            </Table>
          {/snippet}
        </Loaded>
      </Card>
    </div>
  {:else}
    <Empty title="There is no zone {name}">It may have been deleted. See <a href={links.zones()}>all zones</a>.</Empty>
  {/if}
</Loaded>
