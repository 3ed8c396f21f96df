<!-- @component Opens the dialog that explains a request, and shows it while the address asks for it. -->
<script lang="ts">
  import { route } from "../routing/route.svelte";
  import { session } from "../session/session.svelte";
  import { explainHref } from "./address";
  import ExplainDialog from "./ExplainDialog.svelte";

  let { from, to }: { from?: string; to?: string } = $props();
</script>

{#if session.access.viewConfigDump}<a class="button" href={explainHref(from, to)}>Explain a request</a>{/if}
{#if route.get("explain")}<ExplainDialog />{/if}
