<!-- @component All problems with one code, and their remedy. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Card from "../../components/Card.svelte";
  import { capitalize, count } from "../../text/format";
  import Prose from "../../text/Prose.svelte";
  import SeverityBadge from "../../traffic/SeverityBadge.svelte";
  import Occurrence from "./Occurrence.svelte";

  let { finding, changes }: { finding: Schema<"CheckFinding">; changes: Schema<"HistoryEntry">[] } = $props();
  const { code, severity, items, meaning = "", total = 0 } = $derived(finding);
  const omitted = $derived(items.reduce((rest, item) => rest - 1 - (item.similar ?? 0), total));
</script>

<Card title={capitalize(meaning).replaceAll("`", "")} flush>
  {#snippet actions()}
    <code class="muted" title="In the manual: {finding.manual}">{code}</code>
    <SeverityBadge {severity} />
  {/snippet}
  <ul class="items">
    {#each items as item}
      <li class="stack tight"><Occurrence {item} {meaning} {changes} /></li>
    {/each}
    {#if omitted > 0}<li class="muted">
        And {count(omitted)} more: <code>kumactl check -o json</code> lists them.
      </li>{/if}
    <li>
      <strong>What to do:</strong>
      <Prose text={finding.remedy} />.
    </li>
  </ul>
</Card>
