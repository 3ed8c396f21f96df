<!-- @component The listeners of a MeshGateway with their certificates and routes, and its instances. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Badge from "../../components/Badge.svelte";
  import Card from "../../components/Card.svelte";
  import Empty from "../../components/Empty.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Table from "../../components/Table.svelte";
  import { buildGatewayRoute } from "../../editor/starters";
  import ExplainButton from "../../explain/ExplainButton.svelte";
  import { PROXY_STATUS } from "../../inventory/health";
  import { toYaml } from "../../manifest/yaml-text";
  import { links } from "../../routing/links";
  import { session } from "../../session/session.svelte";
  import Time from "../../text/Time.svelte";

  let { mesh, name, displayName }: { mesh: string; name: string; displayName: string } = $props();

  const gateways = query(
    (signal) => data(api.GET("/meshes/{mesh}/_gateways", { params: { path: { mesh } }, signal })),
    { proxies: true, everyMs: 5000 },
  );
  const yaml = $derived(
    toYaml({ type: "MeshHTTPRoute", mesh, name: "my-route", spec: buildGatewayRoute(displayName) }),
  );
</script>

<Loaded query={gateways}>
  {#snippet children({ items })}
    {#each items.filter((it) => it.name === name) as { listeners, instances }}
      <Card title="Listeners" flush>
        {#snippet actions()}
          <div class="row">
            <ExplainButton from={instances.find((it) => it.online)?.name} />
            {#if session.may("preview", "MeshHTTPRoute")}<a class="button" href={links.edit({ yaml })}>
                Add a route
              </a>{/if}
          </div>
        {/snippet}
        <Table label="Listeners" columns={["Name", "Accepts", "Certificates", "Routes"]} rows={listeners}>
          {#snippet row({ name, protocol, hostname, port, certificates, routes })}
            <td>{name}</td>
            <td class="mono">{protocol.toLowerCase()}://{hostname}:{port}</td>
            <td>
              {#each certificates as { secret, expires }}
                <p>
                  {secret}{#if expires}, expires <Time at={expires} />{/if}
                </p>
              {:else}–{/each}
            </td>
            <td>
              {#each routes as { hostname, route }}
                <p><a href={links.resource(route)}>{route.name}</a> <span class="muted">for {hostname}</span></p>
              {:else}None{/each}
            </td>
          {/snippet}
        </Table>
      </Card>
      <Card title="Instances" flush>
        <Table label="Instances" columns={["Name", "Status", "Zone"]} rows={instances}>
          {#snippet row({ name, online, zone })}
            <td><a href={links.proxy(mesh, name)}>{name}</a></td>
            <td><Badge {...PROXY_STATUS[online ? "Online" : "Offline"]} /></td>
            <td>{zone}</td>
          {/snippet}
          {#snippet empty()}
            <Empty title="The gateway has no instance">
              To add a machine, run <code>kumactl generate join-token --gateway {displayName}</code>.
            </Empty>
          {/snippet}
        </Table>
      </Card>
    {/each}
  {/snippet}
</Loaded>
