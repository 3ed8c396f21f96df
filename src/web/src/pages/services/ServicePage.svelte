<!-- @component One service: its health, who may call it, whom it calls, and what happened to its calls. -->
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
  import Coverage from "../../traffic/Coverage.svelte";
  import Problems from "../../traffic/Problems.svelte";
  import { WINDOW_SECONDS } from "../../traffic/rates";
  import { current } from "../../traffic/report";
  import CallCharts from "./CallCharts.svelte";
  import DrainedInstances from "./DrainedInstances.svelte";
  import FailedCalls from "./FailedCalls.svelte";
  import Instances from "./Instances.svelte";
  import { fullName, portList, shortName } from "./names";
  import Routes from "./Routes.svelte";
  import ServiceAnswer from "./ServiceAnswer.svelte";
  import ServiceCalls from "./neighbors/ServiceCalls.svelte";

  const [mesh, type, name] = [route.param("mesh"), route.param("kind"), route.param("name")];
  const summary = query(
    (signal) =>
      data(api.GET("/meshes/{mesh}/_services/{name}", { params: { path: { mesh, name }, query: { type } }, signal })),
    { proxies: true, everyMs: 5000 },
  );
  const kri = $derived(summary.data?.kri);
  const argument = $derived(kri ? fullName(kri) : name);

  let wantsDay = $state(false);
  const traffic = query(
    async (signal) => {
      if (!kri || !session.access.viewStats) return undefined;
      const day = wantsDay;
      const params = { path: { mesh, service: kri }, query: { window: String(WINDOW_SECONDS), history: true, day } };
      return { ...(await data(api.GET("/meshes/{mesh}/_traffic/{service}", { params, signal }))), day };
    },
    { everyMs: 5000 },
  );
  const report = $derived(current(traffic));
</script>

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
    <Coverage {traffic} />
    {#if service.type !== "MeshExternalService"}<DrainedInstances {mesh} service={argument} />{/if}
    {#if report}
      <Problems problems={report.problems} />
      <CallCharts
        history={report.services.find((it) => it.service.kri === kri)?.history ?? []}
        changes={report.changes}
        isDay={traffic.data?.day ?? false}
        bind:wantsDay
      />
      {#if report.instances.length}<Instances instances={report.instances} />{/if}
      {#if report.routes.length}<Routes routes={report.routes} />{/if}
      {#if report.failedCalls.length}<FailedCalls calls={report.failedCalls} />{/if}
    {/if}
    <ServiceCalls {service} {report} />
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
