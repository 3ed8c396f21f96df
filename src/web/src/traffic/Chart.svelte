<!-- @component A chart over time, drawn by uPlot. Its legend has the period under the pointer, or the last one. -->
<script lang="ts" module>
  import type { Schema } from "../api/client";
  import type { Tone } from "../design/tone";

  export interface Series {
    label: string;
    tone: Tone;
    value: (traffic: Schema<"TrafficRates">) => number | undefined;
  }
</script>

<script lang="ts">
  import { untrack } from "svelte";
  import { on } from "svelte/events";
  import uPlot from "uplot";
  import "uplot/dist/uPlot.min.css";
  import { clockTime, MINUTE_MS, type Period } from "./periods";

  interface Props {
    title: string;
    periods: Period[];
    /** Must not change. */
    series: Series[];
    format: (value?: number) => string;
    marks: { time: number; description: string; href: string }[];
  }
  let { title, periods, series, format, marks }: Props = $props();

  const HEIGHT = 150;
  const MARGIN = { top: 14, right: 16, bottom: 24, left: 52 };

  let width = $state(0);
  let pointed = $state<number>();
  const swatches: HTMLElement[] = $state([]);
  const shown = $derived(pointed === undefined ? periods.findLast((it) => it.traffic) : periods[pointed]);
  // Two points for each period: a slope from the period before would seem to begin before its cause.
  const points: uPlot.AlignedData = $derived([
    periods.flatMap(({ start, end }) => [start, end - 1]),
    ...series.map(({ value }) =>
      periods.map(({ traffic }) => (traffic && value(traffic)) ?? null).flatMap((y) => [y, y]),
    ),
  ]);
  const start = $derived(periods[0]?.start ?? 0);
  const end = $derived(periods.at(-1)?.end ?? 1);
  const position = (time: number) => Math.min(1, Math.max(0, (time - start) / (end - start)));

  /** A canvas knows no CSS variables, so it takes its colors from elements. */
  function configure(element: HTMLElement): uPlot.Options {
    const style = getComputedStyle(element);
    const axis = { stroke: () => style.color, font: `11px ${style.fontFamily}`, ticks: { show: false } };
    return {
      width,
      height: HEIGHT,
      ms: 1,
      padding: [MARGIN.top, MARGIN.right, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false }, points: { show: false }, sync: { key: "traffic" } },
      scales: { y: { range: (_plot, _min, max) => [0, max * 1.1 || 1] } },
      axes: [
        {
          ...axis,
          size: MARGIN.bottom,
          incrs: [1, 2, 5, 10, 15, 30, 60, 120, 240, 360, 720].map((it) => it * MINUTE_MS),
          grid: { show: false },
          values: (_, times) => times.map(clockTime),
        },
        {
          ...axis,
          size: MARGIN.left,
          grid: { stroke: () => style.borderTopColor, width: 1 },
          values: (_, values) => values.map((value) => (value ? format(value) : "0")),
        },
      ],
      series: [
        {},
        ...series.map((_, index) => ({
          stroke: () => getComputedStyle(swatches[index] ?? element).color,
          width: 2,
          points: { show: false },
        })),
      ],
      hooks: {
        setCursor: [({ cursor: { idx } }) => (pointed = typeof idx === "number" ? Math.floor(idx / 2) : undefined)],
      },
    };
  }

  function draw(element: HTMLElement) {
    const plot = untrack(() => new uPlot(configure(element), points, element));
    $effect(() => plot.setData(points));
    $effect(() => plot.setSize({ width, height: HEIGHT }));
    const repaint = () => plot.redraw(false);
    $effect(() => on(matchMedia("(prefers-color-scheme: dark)"), "change", repaint));
    const theme = new MutationObserver(repaint);
    theme.observe(document.documentElement, { attributeFilter: ["data-theme"] });
    return () => {
      theme.disconnect();
      plot.destroy();
    };
  }
</script>

<figure aria-label={title}>
  <figcaption class="row spread">
    <h3>{title}</h3>
    {#if shown}<small class="muted">at {clockTime(shown.start)}</small>{/if}
  </figcaption>
  <!-- For the keyboard and screen readers, the values are in a table and the changes in a list. -->
  <div class="frame" aria-hidden="true" style:height="{HEIGHT}px" bind:clientWidth={width}>
    {#if width}<div class="plot" {@attach draw}></div>{/if}
    <div class="marks" style:inset="4px {MARGIN.right}px {MARGIN.bottom}px {MARGIN.left}px">
      {#each marks as { time, description, href }}
        <a {href} tabindex="-1" title="{clockTime(time)} {description}" style:left="{position(time) * 100}%"></a>
      {/each}
    </div>
  </div>
  <p class="row">
    {#each series as { label, tone, value }, index}
      <small class="number">
        <span class="swatch" data-tone={tone} bind:this={swatches[index]}></span>
        <span class="muted">{label}</span>
        {format(shown?.traffic && value(shown.traffic))}
      </small>
    {/each}
  </p>
</figure>

<style>
  .frame {
    position: relative;
    overflow: hidden;
  }
  .plot {
    position: absolute;
    border-color: var(--border);
    color: var(--muted);
  }
  .marks {
    position: absolute;
    pointer-events: none;
  }
  a {
    position: absolute;
    height: 100%;
    border-left: 1px dashed var(--border-strong);
  }
  a::before {
    content: "";
    position: absolute;
    left: -6.5px;
    border: 6px solid transparent;
    border-top: 8px solid var(--muted);
    pointer-events: auto;
  }
  a:hover::before {
    border-top-color: var(--accent);
  }
  p {
    gap: 0 12px;
  }
  .swatch {
    display: inline-block;
    width: 10px;
    border-top: 3px solid;
    color: var(--tone);
    vertical-align: middle;
  }
  /* The amber of text is too close to red for a thin line. */
  .swatch[data-tone="warn"] {
    color: light-dark(#c48400, var(--warn));
  }
</style>
