<!-- @component The workload, ports, versions, connection and certificate of a proxy. -->
<script lang="ts">
  import { api, data, type Schema } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Card from "../../components/Card.svelte";
  import Table from "../../components/Table.svelte";
  import { links } from "../../routing/links";
  import { session } from "../../session/session.svelte";
  import Time from "../../text/Time.svelte";

  let { mesh, proxy }: { mesh: string; proxy: Schema<"ProxyDetails"> } = $props();

  // Only its zone knows the SPIFFE ID.
  const name = $derived(session.access.viewConfigDump && proxy.status !== "Unknown" && proxy.name);
  const identity = query(
    async (signal) => {
      if (!name) return undefined;
      const params = { path: { mesh, name } };
      return (await data(api.GET("/meshes/{mesh}/dataplanes/{name}/_explain", { params, signal }))).dataplane.spiffeId;
    },
    { kinds: ["MeshIdentity"] },
  );
</script>

<div class="columns">
  <Card title="Workload">
    {#snippet actions()}<a href={links.policy(mesh, "Dataplane", proxy.name)}>Dataplane</a>{/snippet}
    <dl class="facts">
      <dt>Services</dt>
      <dd class="row">
        {#each Object.entries(proxy.services) as [name, label]}<a href={links.service(mesh, name)}>
            {label}
          </a>{:else}None{/each}
      </dd>
      <dt>Address</dt>
      <dd><code>{proxy.address}</code></dd>
      <dt>Labels</dt>
      <dd class="mono">
        {#each Object.entries(proxy.labels) as [key, value]}<p><span class="muted">{key}:</span> {value}</p>{/each}
      </dd>
    </dl>
  </Card>
  <Card title="Proxy">
    <dl class="facts">
      <dt>Role</dt>
      <dd>{proxy.role}</dd>
      <dt>Connected</dt>
      <dd>
        {#if proxy.connectTime}<Time at={proxy.connectTime} />, to {proxy.replica}{:else}Never{/if}
      </dd>
      {#if proxy.disconnectTime}
        <dt>Disconnected</dt>
        <dd><Time at={proxy.disconnectTime} /></dd>
      {/if}
      <dt>kuma-dp</dt>
      <dd>{proxy.kumaDpVersion || "Unknown"}</dd>
      <dt>Envoy</dt>
      <dd>{proxy.envoyVersion || "Unknown"}</dd>
      {#if identity.data}
        <dt>Identity</dt>
        <dd class="mono">{identity.data}</dd>
      {/if}
      <dt>Certificate</dt>
      <dd>
        {#if proxy.certificateExpirationTime}Expires <Time at={proxy.certificateExpirationTime} />{:else}None reported{/if}
        {#if proxy.certificateIssuer.startsWith("kri_")}· <a href={links.kri(proxy.certificateIssuer)}>Issuer</a>{/if}
      </dd>
    </dl>
  </Card>
</div>
{#if proxy.ports.length}
  <Card title="Ports" flush>
    <Table label="Ports" columns={["Role", "Listens on", "Leads to"]} rows={proxy.ports}>
      {#snippet row({ role, address, target })}
        <td>{role}</td>
        <td class="mono">{address}</td>
        <td class="nowrap">{target}</td>
      {/snippet}
    </Table>
  </Card>
{/if}
