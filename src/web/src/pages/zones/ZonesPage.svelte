<!-- @component Which zone is behind or cut off. -->
<script lang="ts">
  import PageHeader from "../../components/PageHeader.svelte";
  import { session } from "../../session/session.svelte";
  import OwnZone from "./OwnZone.svelte";
  import ZoneList from "./ZoneList.svelte";

  const global = session.mode === "global";
</script>

<PageHeader
  title="Zones"
  question="Which zone is behind, or cut off?"
  command={global ? "kumactl get zones" : "kumactl status"}
/>
{#if global}<ZoneList />{:else}<OwnZone />{/if}
