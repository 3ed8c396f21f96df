<!-- @component The services of a mesh, as a list or as a graph. -->
<script lang="ts">
  import PageHeader from "../../components/PageHeader.svelte";
  import Tabs from "../../components/Tabs.svelte";
  import ExplainButton from "../../explain/ExplainButton.svelte";
  import { route } from "../../routing/route.svelte";
  import { kumactl } from "../../text/kumactl";
  import Overview from "./overview/Overview.svelte";
  import ServiceList from "./ServiceList.svelte";

  const [name = "", kind = "", zone = "", status = ""] = $derived(["name", "kind", "zone", "status"].map(route.get));
  const asGraph = $derived(route.get("tab") === "graph");
</script>

<PageHeader
  title="Services"
  question="Who calls whom, and why does a call fail?"
  command={asGraph ? kumactl(["top", "services"]) : kumactl(["inspect", "services", name], { kind, zone, status })}
>
  <ExplainButton />
</PageHeader>
<Tabs
  tabs={[
    { id: "list", label: "List" },
    { id: "graph", label: "Graph" },
  ]}
/>
{#if asGraph}<Overview />{:else}<ServiceList {name} {kind} {zone} {status} />{/if}
