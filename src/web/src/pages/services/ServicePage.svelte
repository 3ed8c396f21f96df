<!-- @component One service: its health, who may call it, whom it calls, and the live traffic. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Card from "../../components/Card.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import ExplainButton from "../../explain/ExplainButton.svelte";
  import { kumactl } from "../../text/kumactl";
  import ExternalLink from "../../inventory/ExternalLink.svelte";
  import { links } from "../../routing/links";
  import { route } from "../../routing/route.svelte";
  import { config } from "../../session/config";
  import { session } from "../../session/session.svelte";
  import Command from "../../text/Command.svelte";
  import { count } from "../../text/format";
  import { fullName, portList, shortName } from "./names";
  import ServiceAnswer from "./ServiceAnswer.svelte";
  import ServiceCalls from "./ServiceCalls.svelte";

  const [mesh, type, name] = [route.param("mesh"), route.param("kind"), route.param("name")];
  const summary = query(
    (signal) =>
      data(api.GET("/meshes/{mesh}/_services/{name}", { params: { path: { mesh, name }, query: { type } }, signal })),
    { proxies: true, everyMs: 5000 },
  );
  const kri = $derived(summary.data?.kri);
  const argument = $derived(kri ? fullName(kri) : name);

  // Each measurement reads the statistics of Envoys, so there is none while nobody looks.
  let visibility = $state<DocumentVisibilityState>(document.visibilityState);
  const measured = $derived(session.access.viewStats && visibility === "visible" && kri);
  /** The first measurement is short, so that numbers appear at once. */
  let seconds = 1;
  const WINDOW_SECONDS = 3;
  const traffic = query(
    async (signal) => {
      if (!measured) return undefined;
      const params = { path: { mesh, service: measured }, query: { window: seconds } };
      seconds = WINDOW_SECONDS;
      return data(api.GET("/meshes/{mesh}/_traffic/{service}", { params, signal }));
    },
    { everyMs: 1, waits: true },
  );
  const report = $derived(traffic.stale ? undefined : traffic.data);
  const caption = $derived.by(() => {
    if (!session.access.viewStats) return "You do not have permission to see traffic";
    if (traffic.stale) return `Traffic is unknown: ${traffic.error?.message ?? "no connection"}`;
    if (!report) return "Measuring traffic…";
    const { sampled, partial, proxies, windowSeconds } = report;
    const source = `${proxies.answered} of ${count(proxies.total, "proxy")}, over ${count(Math.round(windowSeconds), "second")}`;
    return `${partial ? "Partial" : "Live"} ${sampled ? "sample" : "traffic"}: ${source}`;
  });
</script>

<svelte:document bind:visibilityState={visibility} />

<PageHeader
  title={summary.data ? shortName(summary.data) : name}
  crumbs={[{ label: "Services", href: links.services() }]}
  command={kumactl(["inspect", "service", argument])}
>
  {#if summary.data}
    {const { zone, namespace, displayName: service } = $derived(summary.data)}
    <ExternalLink
      label="Dashboard"
      template={config.links.serviceDashboard}
      values={{ mesh, zone, namespace, service }}
    />
    <ExternalLink label="Traces" template={config.links.traces} values={{ mesh, zone, namespace, service }} />
  {/if}
  <ExplainButton to={argument} />
</PageHeader>

<Loaded query={summary}>
  {#snippet children(service)}
    <ServiceAnswer {service} {report} />
    <ServiceCalls {service} {report} {caption} />
    <Card title="Details">
      <dl class="facts">
        <dt>Resource</dt>
        <dd><a href={links.policy(mesh, type, service.name)}>{type} {service.name}</a></dd>
        <dt>Ports</dt>
        <dd>{portList(service)}</dd>
        {#if service.addresses.length}
          <dt>Addresses</dt>
          <dd class="mono">{service.addresses.join(", ")}</dd>
        {/if}
        <dt>Traffic</dt>
        <dd><Command command={kumactl(["top", "service", argument])} /></dd>
      </dl>
    </Card>
  {/snippet}
</Loaded>
