<!-- @component A link to a dashboard or to traces, if the settings have a template for it. -->
<script lang="ts">
  import Icon from "../components/Icon.svelte";

  let { label, template, values }: { label: string; template?: string; values: Record<string, string> } = $props();
  const PLACEHOLDER = /\{(mesh|zone|namespace|service|dataplane)\}/g;
  const href = $derived(template?.replace(PLACEHOLDER, (_, name: string) => encodeURIComponent(values[name] ?? "")));
</script>

{#if href}
  <a class="button" {href} target="_blank" rel="noreferrer">{label}<Icon name="external" size={14} /></a>
{/if}
