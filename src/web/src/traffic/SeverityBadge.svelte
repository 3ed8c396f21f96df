<!-- @component The severity of a finding. It shows nothing without one. -->
<script lang="ts">
  import Badge from "../components/Badge.svelte";
  import type { Judged } from "./rates";

  let { severity }: Judged = $props();
</script>

{#if severity === "error"}<Badge tone="bad" label="Error" />{:else if severity}<Badge
    tone="warn"
    label="Warning"
  />{/if}
