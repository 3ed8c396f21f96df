<!-- @component One proxy: its health, what it runs, the origin of each value, and Envoy's own view. -->
<script lang="ts">
  import { api, data, type Schema } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Answer from "../../components/Answer.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Notice from "../../components/Notice.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import Tabs from "../../components/Tabs.svelte";
  import ExplainButton from "../../explain/ExplainButton.svelte";
  import { kumactl } from "../../text/kumactl";
  import ExternalLink from "../../inventory/ExternalLink.svelte";
  import { PROXY_STATUS } from "../../inventory/health";
  import { links } from "../../routing/links";
  import { route } from "../../routing/route.svelte";
  import { config } from "../../session/config";
  import { session } from "../../session/session.svelte";
  import { capitalize } from "../../text/format";
  import Time from "../../text/Time.svelte";
  import DrainButton from "./DrainButton.svelte";
  import EnvoyOutput from "./EnvoyOutput.svelte";
  import ProxyOverview from "./ProxyOverview.svelte";
  import ProxyValues from "./ProxyValues.svelte";

  const [mesh, name] = [route.param("mesh"), route.param("name")];
  const details = query(
    (signal) => data(api.GET("/meshes/{mesh}/_proxies/{name}", { params: { path: { mesh, name } }, signal })),
    { proxies: true, everyMs: 5000 },
  );
  const storedName = $derived(details.data?.name ?? name);
  const tabs = $derived(
    [
      { id: "overview", label: "Overview", may: true },
      { id: "values", label: "Effective values", may: session.access.viewConfigDump },
      { id: "xds", label: "Envoy configuration", may: session.access.viewConfigDump },
      { id: "stats", label: "Statistics", may: session.access.viewStats },
      { id: "clusters", label: "Clusters", may: session.access.viewClusters },
    ].filter(({ may }) => may),
  );
  const tab = $derived(route.get("tab"));
</script>

{#snippet fault({ reason, message, origins = [], envoyResource }: Schema<"UnappliedStatus">, tone: "bad" | "warn")}
  {const causes = $derived(origins.filter((origin) => origin.type !== "Dataplane"))}
  <Notice {tone} title={envoyResource ? `Envoy rejected ${envoyResource}` : reason}>
    <p class={{ mono: envoyResource }}>{message}</p>
    {#each causes as origin}<p>Caused by <a href={links.resource(origin)}>{origin.type} {origin.name}</a></p>{/each}
  </Notice>
{/snippet}

<PageHeader
  title={details.data?.displayName ?? name}
  crumbs={[{ label: "Proxies", href: links.proxies() }]}
  command={kumactl(["inspect", "proxy", name])}
>
  {#if details.data?.hasDataplane}
    {const { zone, namespace, displayName: dataplane, workload: service } = $derived(details.data)}
    <ExternalLink
      label="Dashboard"
      template={config.links.proxyDashboard}
      values={{ mesh, zone, namespace, dataplane, service }}
    />
    <ExplainButton from={storedName} />
    <DrainButton {mesh} proxy={details.data} />
  {/if}
</PageHeader>

<Loaded query={details}>
  {#snippet children(proxy)}
    {const { tone, label } = $derived(PROXY_STATUS[proxy.status])}
    {const state = $derived(proxy.status === "Unknown" ? "in an unknown state" : label.toLowerCase())}
    <Answer tone={tone === "ok" && proxy.faults.length ? "warn" : tone} title="{proxy.displayName} is {state}">
      {#if tone === "bad" && proxy.status !== "Failing"}
        It does not run all of the newest configuration. <a href={links.now()}>Now</a> shows the remedy, and who else is affected.
      {:else}
        {capitalize(proxy.message)}.
        {#if proxy.drain}The maintenance began <Time at={proxy.drain.since} />.{/if}
      {/if}
    </Answer>
    {#each proxy.faults as item}{@render fault(item, "bad")}{/each}
    {#if proxy.hasDataplane}
      <Tabs {tabs} />
      {#if tab === "values"}
        <ProxyValues {mesh} name={storedName} />
      {:else if tab === "xds" || tab === "stats" || tab === "clusters"}
        {#key tab}<EnvoyOutput {mesh} name={storedName} type={tab} />{/key}
      {:else}
        <ProxyOverview {mesh} {proxy} />
        {#each proxy.warnings as item}{@render fault(item, "warn")}{/each}
      {/if}
    {/if}
  {/snippet}
</Loaded>
