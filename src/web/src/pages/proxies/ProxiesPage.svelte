<!-- @component The proxies of a mesh, the worst first. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Badge from "../../components/Badge.svelte";
  import Empty from "../../components/Empty.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import Table from "../../components/Table.svelte";
  import { kumactl } from "../../text/kumactl";
  import { PROXY_STATUS } from "../../inventory/health";
  import StatusList from "../../inventory/StatusList.svelte";
  import { links } from "../../routing/links";
  import { paging } from "../../routing/paging";
  import { route } from "../../routing/route.svelte";
  import { session } from "../../session/session.svelte";
  import Time from "../../text/Time.svelte";
  import ServiceField from "./ServiceField.svelte";

  const [name = "", service = "", zone = "", status = ""] = $derived(
    ["name", "service", "zone", "status"].map(route.get),
  );
  const proxies = query(
    (signal) => {
      const params = { path: { mesh: session.mesh }, query: { name, service, zone, status, ...paging() } };
      return data(api.GET("/meshes/{mesh}/_proxies", { params, signal }));
    },
    { proxies: true, everyMs: 5000 },
  );
  const COLUMNS = ["Name", "Status", "Workload", "Zone", "Address", "Envoy", "Certificate expires"];
</script>

{#snippet filters()}<ServiceField label="Only of this service" param="service" />{/snippet}

<PageHeader
  title="Proxies"
  question="What does this machine run, and which policy set this value?"
  command={kumactl(["inspect", "proxies", name], { service, zone, status })}
/>

{#if proxies.error && !proxies.data && service}{@render filters()}{/if}
<Loaded query={proxies}>
  {#snippet children(page)}
    <StatusList {page} statuses={PROXY_STATUS} noun="proxy" {filters}>
      <Table label="Proxies" columns={COLUMNS} rows={page.items} key={(proxy) => proxy.name}>
        {#snippet row(proxy)}
          <td class="nowrap"><a href={links.proxy(session.mesh, proxy.name)}>{proxy.displayName}</a></td>
          <td>
            <Badge {...PROXY_STATUS[proxy.status]} />
            {#if proxy.status !== "Online"}<small class="muted" title={proxy.message}>{proxy.message}</small>{/if}
          </td>
          <td>
            {proxy.workload}{#if proxy.role && proxy.role !== "Sidecar"}<small class="muted">{proxy.role}</small>{/if}
          </td>
          <td>{proxy.zone}</td>
          <td class="mono">{proxy.address}</td>
          <td>{proxy.envoyVersion}</td>
          <td class="muted">
            {#if proxy.certificateExpirationTime}<Time at={proxy.certificateExpirationTime} />{:else}–{/if}
          </td>
        {/snippet}
        {#snippet empty()}
          <Empty title="No proxies to show">
            {#if name || service || zone || status}
              <a href={links.proxies()}>Remove the filters</a>
            {:else if session.kubernetes}
              Label a namespace with <code>kuma.io/sidecar-injection=enabled</code>, and restart its Pods.
            {:else}
              To add a machine, run <code>kumactl generate join-token</code> against the control plane of its zone.
            {/if}
          </Empty>
        {/snippet}
      </Table>
    </StatusList>
  {/snippet}
</Loaded>

<style>
  small {
    display: block;
    max-width: 300px;
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
</style>
