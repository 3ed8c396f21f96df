<!-- @component Each effective value of a proxy, with the policy or default that set it and those that lost. -->
<script lang="ts">
  import { api, data, type Schema } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Card from "../../components/Card.svelte";
  import Empty from "../../components/Empty.svelte";
  import Filter from "../../list/Filter.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Pager from "../../list/Pager.svelte";
  import Caveats from "../../explain/Caveats.svelte";
  import PolicyLink from "../../explain/PolicyLink.svelte";
  import ValueTable from "../../explain/ValueTable.svelte";
  import { kumactl } from "../../text/kumactl";
  import { paging } from "../../routing/paging";
  import { route } from "../../routing/route.svelte";
  import Command from "../../text/Command.svelte";
  import ServiceField from "./ServiceField.svelte";

  let { mesh, name }: { mesh: string; name: string } = $props();
  /** Each service with a policy of its own has a section. */
  const SECTIONS_PER_PAGE = 20;

  const to = $derived(route.get("service"));
  const explanation = query(
    (signal) => {
      const params = { path: { mesh, name }, query: { to: to || undefined } };
      return data(api.GET("/meshes/{mesh}/dataplanes/{name}/_explain", { params, signal }));
    },
    { proxies: true },
  );

  function matching(sections: Schema<"ValueSection">[]) {
    const words = route.get("setting").toLowerCase().split(" ");
    const matches = ({ kind, field, policy }: Schema<"EffectiveValue">) =>
      words.every((word) => `${kind} ${field} ${policy?.name ?? ""}`.toLowerCase().includes(word));
    return sections
      .map((it) => ({ ...it, values: it.values.filter(matches) }))
      .filter((it) => it.values.length || it.scope);
  }
</script>

<div class="row spread">
  <div class="row">
    <Filter label="Filter by setting or policy" param="setting" />
    <ServiceField label="For calls to this service" param="service" />
  </div>
  <Command command={kumactl(["explain", "dataplane", name], { to })} />
</div>
<Loaded query={explanation}>
  {#snippet children({ sections, ignored, caveats, partial })}
    {const shown = $derived(matching(sections))}
    <Caveats {caveats} {partial} />
    {#each shown.slice(paging().offset).slice(0, SECTIONS_PER_PAGE) as { title, scope, values }}
      <Card {title} flush>
        {#snippet actions()}<small class="muted">{scope?.message}</small>{/snippet}
        {#if values.length}<ValueTable label={title} {values} />{/if}
      </Card>
    {:else}
      <Empty title="No policy sets such a value">Enter a service to see the built-in defaults for calls to it.</Empty>
    {/each}
    <Pager total={shown.length} size={SECTIONS_PER_PAGE} />
    {#if ignored.length}
      <Card title="Policies without effect" flush>
        <ul class="items">
          {#each ignored as { policy, reason }}<li>{policy.kind} <PolicyLink {policy} />: {reason}</li>{/each}
        </ul>
      </Card>
    {/if}
  {/snippet}
</Loaded>
