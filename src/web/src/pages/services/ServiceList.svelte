<!-- @component The services of a mesh with their traffic. The worst are first. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Badge from "../../components/Badge.svelte";
  import Choice from "../../list/Choice.svelte";
  import Empty from "../../components/Empty.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Table from "../../components/Table.svelte";
  import { SERVICE_STATUS } from "../../inventory/health";
  import StatusList from "../../inventory/StatusList.svelte";
  import { links } from "../../routing/links";
  import { paging } from "../../routing/paging";
  import { session } from "../../session/session.svelte";
  import Coverage from "../../traffic/Coverage.svelte";
  import RateCells, { RATE_COLUMNS } from "../../traffic/RateCells.svelte";
  import { severity, severityTone } from "../../traffic/rates";
  import { current, MAX_SERVICES, trafficQuery } from "../../traffic/report";
  import MeshAnswer from "./MeshAnswer.svelte";
  import { KIND_LABELS, portList, shortName } from "./names";

  let { name, kind, zone, status }: Record<"name" | "kind" | "zone" | "status", string> = $props();
  const services = query(
    (signal) => {
      const params = { path: { mesh: session.mesh }, query: { name, type: kind, zone, status, ...paging() } };
      return data(api.GET("/meshes/{mesh}/_services", { params, signal }));
    },
    { proxies: true, everyMs: 5000 },
  );
  const all = trafficQuery(() => ({ name, zone, size: MAX_SERVICES }), 10_000);
  // A string, so that an update with the same rows causes no request.
  const visible = $derived(services.data?.items.map((it) => it.kri).join());
  const rows = trafficQuery(
    () => (visible ? { service: visible.split(","), size: MAX_SERVICES, history: true } : undefined),
    10_000,
  );
  const measured = $derived(new Map(current(rows)?.services.map((it) => [it.service.kri, it])));
</script>

<Loaded query={services}>
  {#snippet children(page)}
    <StatusList {page} statuses={SERVICE_STATUS} noun="service">
      {#snippet answer(otherwise)}
        <MeshAnswer report={current(all)} {otherwise} />
        <Coverage traffic={rows.error ? rows : all} />
      {/snippet}
      {#snippet filters()}
        <Choice label="Kind" param="kind" all="All kinds">
          {#each Object.entries(KIND_LABELS) as [value, label]}<option {value}>{label}</option>{/each}
        </Choice>
      {/snippet}
      <Table
        label="Services"
        columns={["Name", "Status", ...(session.access.viewStats ? RATE_COLUMNS : []), "Zone", "Ports"]}
        rows={page.items}
        key={(it) => `${it.type} ${it.name}`}
      >
        {#snippet row(service)}
          {const row = $derived(measured.get(service.kri))}
          <td class="name">
            <a href={links.service(session.mesh, service.name, service.type)}>{shortName(service)}</a>
            <small class="muted">{service.addresses[0]}</small>
          </td>
          <td class="details">
            <Badge {...SERVICE_STATUS[service.status]} />
            {#if row?.severity && row.traffic.denied}<Badge
                tone={severityTone(severity(row))}
                label="Calls denied"
              />{/if}
            <small class="muted">{service.message}</small>
          </td>
          {#if session.access.viewStats}<RateCells {row} history={row?.history ?? []} />{/if}
          <td class="nowrap">{service.type === "MeshService" ? service.zone : KIND_LABELS[service.type]}</td>
          <td>{portList(service)}</td>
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
  .name,
  .details {
    min-width: 200px;
    overflow-wrap: anywhere;
  }
  small {
    display: block;
  }
</style>
