<!-- @component The policies of all kinds in a mesh, those with faults first. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Answer from "../../components/Answer.svelte";
  import Badge from "../../components/Badge.svelte";
  import Card from "../../components/Card.svelte";
  import Choice from "../../list/Choice.svelte";
  import Empty from "../../components/Empty.svelte";
  import Filter from "../../list/Filter.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import Pager from "../../list/Pager.svelte";
  import StatusFilter from "../../list/StatusFilter.svelte";
  import Table from "../../components/Table.svelte";
  import Unanswered from "../../components/Unanswered.svelte";
  import { someOf } from "../../preview/summary";
  import { links } from "../../routing/links";
  import { paging } from "../../routing/paging";
  import { route } from "../../routing/route.svelte";
  import { session } from "../../session/session.svelte";
  import { kumactl } from "../../text/kumactl";
  import Time from "../../text/Time.svelte";
  import { kindGroups, mayCreate } from "./kinds";
  import { isState, STATES, summarizeStates } from "./states";

  const filters = $derived({
    mesh: session.mesh,
    type: route.get("kind"),
    name: route.get("name"),
    state: [route.get("state")].find(isState),
  });
  const list = query(
    (signal) => data(api.GET("/policies/_states", { params: { query: { ...filters, ...paging() } }, signal })),
    { proxies: true },
  );
  const command = $derived(
    kumactl(["inspect", "policies", filters.name], { kind: filters.type, status: filters.state }),
  );
  const noun = $derived(filters.type && !session.kind(filters.type)?.policy ? "resource" : "policy");
</script>

<PageHeader title="Policies" question="Whom does it touch? What would my edit do?" {command}>
  {#if session.kinds.some(mayCreate)}<a class="button primary" href={links.edit({ kind: filters.type })}>
      New {noun}
    </a>{/if}
</PageHeader>

<Loaded query={list}>
  {#snippet children({ items, total, counts, unknown })}
    <Answer {...summarizeStates(counts, filters.name || filters.type ? `matching ${noun}` : noun)}>
      {#if counts.unknown}<a href={links.now()}>Now</a> shows why some states are unknown.{/if}
    </Answer>
    <Unanswered {unknown} />
    <div class="row">
      <Filter label="Filter by name" param="name" />
      <Choice label="Kind" param="kind" all="All policies">
        {#each kindGroups() as { label, kinds }}
          <optgroup {label}>
            {#each kinds as { name }}<option>{name}</option>{/each}
          </optgroup>
        {/each}
      </Choice>
      <StatusFilter param="state" statuses={STATES} {counts} />
    </div>
    <Card flush>
      <Table
        label="Policies"
        columns={["Name", "State", "Kind", "Applies to", "For calls to", "Changed"]}
        rows={items}
        key={(item) => `${item.type}/${item.name}`}
      >
        {#snippet row(item)}
          <td class="name"><a href={links.policy(item.mesh, item.type, item.name)}>{item.name}</a></td>
          <td title={item.faults.items[0]?.first.message}><Badge {...STATES[item.state]} /></td>
          <td>{item.type}</td>
          <td>{item.target}</td>
          <td>{someOf(item.to, 2)}</td>
          <td class="muted"><Time at={item.modificationTime} /></td>
        {/snippet}
        {#snippet empty()}
          <Empty title="No {noun} found">
            <a href={links.policies()}>Remove the filters</a>, or choose another mesh.
          </Empty>
        {/snippet}
      </Table>
      <Pager {total} />
    </Card>
  {/snippet}
</Loaded>

<style>
  .name {
    min-width: 190px;
  }
</style>
