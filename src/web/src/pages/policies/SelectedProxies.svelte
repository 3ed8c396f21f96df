<!-- @component The proxies that a policy selects. -->
<script lang="ts">
  import { json, type Schema } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Card from "../../components/Card.svelte";
  import Empty from "../../components/Empty.svelte";
  import Filter from "../../list/Filter.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Pager from "../../list/Pager.svelte";
  import Table from "../../components/Table.svelte";
  import type { ResourceName } from "../../manifest/forms";
  import { resourcePath } from "../../manifest/stored";
  import { links } from "../../routing/links";
  import { paging } from "../../routing/paging";
  import { queryString, route } from "../../routing/route.svelte";
  import { count } from "../../text/format";

  let { policy }: { policy: ResourceName } = $props();
  const path = $derived(
    `${resourcePath(policy)}/_resources/dataplanes${queryString({ name: route.get("proxy"), ...paging() })}`,
  );
  const selected = query((signal) => json<Schema<"SelectedDataplanes">>(path, { signal }), { kinds: ["Dataplane"] });
</script>

<Card
  title={selected.data && !route.get("proxy") ? `Selects ${count(selected.data.total, "proxy")}` : "Selected proxies"}
  flush
>
  {#snippet actions()}<Filter label="Filter proxies" param="proxy" />{/snippet}
  <Loaded query={selected}>
    {#snippet children({ items, total })}
      <Table label="Selected proxies" columns={["Proxy", "Workload", "Zone"]} rows={items}>
        {#snippet row({ name, labels })}
          <td>
            <a href={links.proxy(policy.mesh, name)}>{labels?.["kuma.io/display-name"] ?? name}</a>
            <span class="muted">{labels?.["k8s.kuma.io/namespace"]}</span>
          </td>
          <td>{labels?.["kuma.io/workload"]}</td>
          <td>{labels?.["kuma.io/zone"]}</td>
        {/snippet}
        {#snippet empty()}
          <Empty title="No proxy matches">
            Compare <code>spec.targetRef</code> with the labels of your <a href={links.proxies()}>proxies</a>.
          </Empty>
        {/snippet}
      </Table>
      <Pager {total} />
    {/snippet}
  </Loaded>
</Card>
