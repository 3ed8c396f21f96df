<!-- @component The services of a mesh, the worst first. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Badge from "../../components/Badge.svelte";
  import Choice from "../../list/Choice.svelte";
  import Empty from "../../components/Empty.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import Table from "../../components/Table.svelte";
  import ExplainButton from "../../explain/ExplainButton.svelte";
  import { kumactl } from "../../text/kumactl";
  import { SERVICE_STATUS } from "../../inventory/health";
  import StatusList from "../../inventory/StatusList.svelte";
  import { links } from "../../routing/links";
  import { paging } from "../../routing/paging";
  import { route } from "../../routing/route.svelte";
  import { session } from "../../session/session.svelte";
  import { KIND_LABELS, portList, shortName } from "./names";

  const [name = "", kind = "", zone = "", status = ""] = $derived(["name", "kind", "zone", "status"].map(route.get));
  const services = query(
    (signal) => {
      const params = { path: { mesh: session.mesh }, query: { name, type: kind, zone, status, ...paging() } };
      return data(api.GET("/meshes/{mesh}/_services", { params, signal }));
    },
    { proxies: true, everyMs: 5000 },
  );
</script>

<PageHeader
  title="Services"
  question="Who may call whom, and why does a call fail?"
  command={kumactl(["inspect", "services", name], { kind, zone, status })}
>
  <ExplainButton />
</PageHeader>

<Loaded query={services}>
  {#snippet children(page)}
    <StatusList
      {page}
      statuses={SERVICE_STATUS}
      noun="service"
      note="This is the state of their instances. Open a service to see whether its calls succeed."
    >
      {#snippet filters()}
        <Choice label="Kind" param="kind" all="All kinds">
          {#each Object.entries(KIND_LABELS) as [value, label]}<option {value}>{label}</option>{/each}
        </Choice>
      {/snippet}
      <Table
        label="Services"
        columns={["Name", "Status", "Details", "Zone", "Ports", "Address"]}
        rows={page.items}
        key={(it) => `${it.type} ${it.name}`}
      >
        {#snippet row(service)}
          <td class="nowrap">
            <a href={links.service(session.mesh, service.name, service.type)}>{shortName(service)}</a>
          </td>
          <td><Badge {...SERVICE_STATUS[service.status]} /></td>
          <td class="muted details">{service.message}</td>
          <td class="nowrap">{service.type === "MeshService" ? service.zone : KIND_LABELS[service.type]}</td>
          <td>{portList(service)}</td>
          <td class="mono muted">{service.addresses[0]}</td>
        {/snippet}
        {#snippet empty()}
          <Empty title="No services to show">
            {#if name || kind || zone || status}
              <a href={links.services()}>Remove the filters</a>
            {:else}
              A service appears when a <a href={links.proxies()}>proxy</a> with an inbound port joins the mesh.
            {/if}
          </Empty>
        {/snippet}
      </Table>
    </StatusList>
  {/snippet}
</Loaded>

<style>
  .details {
    min-width: 180px;
  }
</style>
