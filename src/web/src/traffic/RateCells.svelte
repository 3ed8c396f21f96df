<!-- @component The cells for `RATE_COLUMNS`. With `history`, each has a small chart of the last hour. -->
<script lang="ts" module>
  export const RATE_COLUMNS = ["Rate", "Success", "Latency (p95)"].map((label) => ({ label, number: true }));
</script>

<script lang="ts">
  import type { Schema } from "../api/client";
  import { HOUR, listPeriods } from "./periods";
  import { calls, latency, percent, severity, severityTone, volume, type Judged } from "./rates";
  import Sparkline from "./Sparkline.svelte";

  let { row, history }: { row?: Judged & { traffic: Schema<"TrafficRates"> }; history?: Schema<"TrafficPoint">[] } =
    $props();
  const traffic = $derived(row?.traffic);
  const minutes = $derived(history && listPeriods(history, HOUR).map((it) => it.traffic));
  const tone = $derived(row && severity(row) ? severityTone(severity(row)) : undefined);
</script>

<td class="number">
  {(traffic && volume(traffic)) || "–"}
  {#if minutes}<Sparkline
      values={minutes.map((it) => it && (it.requests ? calls(it) : it.tcp?.open || calls(it)))}
    />{/if}
</td>
<td class="number" data-tone={tone}>
  {percent(traffic?.successPercent)}
  {#if minutes}<Sparkline values={minutes.map((it) => it?.successPercent)} max={100} {tone} />{/if}
</td>
<td class="number">
  {latency(traffic?.latency?.p95Ms)}
  {#if minutes}<Sparkline values={minutes.map((it) => it?.latency?.p95Ms)} />{/if}
</td>

<style>
  td {
    padding-left: 0;
  }
  [data-tone] {
    color: var(--tone);
    font-weight: 600;
  }
</style>
