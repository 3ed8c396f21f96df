<!-- @component One zone. Only a global control plane knows the state of other zones. -->
<script lang="ts">
  import Empty from "../../components/Empty.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import { links } from "../../routing/links";
  import { route } from "../../routing/route.svelte";
  import { config } from "../../session/config";
  import OwnZone from "./OwnZone.svelte";
  import ZoneDetails from "./ZoneDetails.svelte";

  const name = route.param("name");
  const global = config.mode === "global";
</script>

<PageHeader
  title={name}
  question="Is this zone up to date?"
  crumbs={[{ label: "Zones", href: links.zones() }]}
  command={global ? "kumactl get zones" : "kumactl status"}
>
  <a class="button" href={links.evacuation(name)}>Can it be lost?</a>
</PageHeader>
{#if global}
  <ZoneDetails {name} />
{:else if name === config.zone}
  <OwnZone />
{:else}
  <Empty title="This control plane only knows zone {config.zone}">
    Open the web interface of the global control plane.
  </Empty>
{/if}
