<!-- @component The trend of the number next to it, from zero to `max` or to its largest value. -->
<script lang="ts">
  import type { Tone } from "../design/tone";

  let { values, max, tone = "info" }: { values: (number | null | undefined)[]; max?: number; tone?: Tone } = $props();
  const top = $derived(max ?? (Math.max(...values.map((value) => value ?? 0)) || 1));
  const points = $derived(
    values.map((value, x) => (typeof value === "number" ? `${x},${(16 - (16 * value) / top).toFixed(1)}` : "")),
  );
  // "h0" makes a single point visible.
  const path = $derived(points.map((at, index) => at && (points[index - 1] ? `L${at}` : `M${at}h0`)).join(""));
</script>

<svg aria-hidden="true" data-tone={tone} width={values.length + 3} height="20" viewBox="-2 -2 {values.length + 3} 20">
  {#if path}<path class="zero" d="M0,16H{values.length - 1}" /><path d={path} />{/if}
</svg>

<style>
  svg {
    margin-left: 4px;
    vertical-align: bottom;
    fill: none;
    stroke: var(--tone);
    stroke-width: 1.5;
    stroke-linecap: round;
    stroke-linejoin: round;
  }
  .zero {
    stroke: var(--border);
    stroke-width: 1;
  }
</style>
