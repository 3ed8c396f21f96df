<!-- @component The zones of a global control plane, worst first. -->
<script lang="ts">
  import Answer from "../../components/Answer.svelte";
  import Badge from "../../components/Badge.svelte";
  import Card from "../../components/Card.svelte";
  import Empty from "../../components/Empty.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Table from "../../components/Table.svelte";
  import Unanswered from "../../components/Unanswered.svelte";
  import { links } from "../../routing/links";
  import Command from "../../text/Command.svelte";
  import { count } from "../../text/format";
  import Prose from "../../text/Prose.svelte";
  import Time from "../../text/Time.svelte";
  import { queryZones, worstFirst } from "./zone-status";

  const zones = queryZones();
  const numbers = ["Changes behind", "Proxies", "Replicas"].map((label) => ({ label, number: true }));
</script>

<Loaded query={zones}>
  {#snippet children(list)}
    <Answer {...list.verdict}><Prose text={list.verdict.detail} /></Answer>
    <Unanswered unknown={list.unknown} />
    <Card flush>
      <Table
        label="Zones"
        columns={["Zone", "Status", "Connection", ...numbers, "Version"]}
        rows={worstFirst(list.items)}
        key={(zone) => zone.name}
      >
        {#snippet row(zone)}
          <td><a href={links.zone(zone.name)}>{zone.name}</a></td>
          <td><Badge {...zone.verdict} /></td>
          <td class="nowrap">
            {#if zone.since}{zone.online ? "Connected" : "Lost"} <Time at={zone.since} />{:else}–{/if}
          </td>
          {#each [zone.behind, zone.proxies, zone.replicas] as value}
            <td class="number">{value === undefined ? "–" : count(value)}</td>
          {/each}
          <td>{zone.version ?? "–"}</td>
        {/snippet}
        {#snippet empty()}
          <Empty title="Add a zone"><Command command="kumactl generate join-token --zone NAME" /></Empty>
        {/snippet}
      </Table>
    </Card>
  {/snippet}
</Loaded>
