<!-- @component Draws the overview. A service leads to its page, and a group to its own graph. -->
<script lang="ts">
  import { links } from "../../../routing/links";
  import { route } from "../../../routing/route.svelte";
  import { count, fit } from "../../../text/format";
  import { SEVERITY, calls, outcome, severityTone, volume } from "../../../traffic/rates";
  import type { Box, Condensed } from "./condense";
  import { arrange, BOX } from "./layout";
  import type { Grouping } from "./topology";

  let { condensed, by }: { condensed: Condensed; by: Grouping } = $props();
  const plan = $derived(arrange(condensed));
  const busiest = $derived(Math.max(...condensed.arrows.map((it) => calls(it.traffic))) || 1);
  const names = $derived(new Map(condensed.boxes.map((box) => [box.id, describe(box).name])));
  let pointed = $state<string>();
  const highlighted = $derived(pointed && names.has(pointed) ? pointed : undefined);

  function describe({ id, group, members, traffic, severity }: Box) {
    const [only, second] = members;
    if (only && !second) {
      const state = only.isService ? (severity ? outcome : volume)(traffic) || "no incoming calls" : "only makes calls";
      return {
        name: only.name,
        place: only.group,
        state,
        href: only.id.startsWith("kri_") ? links.kri(only.id) : undefined,
      };
    }
    const services = members.filter((it) => it.isService).length;
    const more = condensed.boxes.some((it) => it.group === group && it.id !== id) ? "more " : "";
    const affected = members.filter((it) => it.severity === severity).length;
    const opens = group && group !== route.get("group") && condensed.boxes.some((it) => it.group !== group);
    return {
      name: group || count(new Set(members.map((it) => it.group)).size, `other ${by}`),
      place: services ? count(services, `${more}service`) : count(members.length, `${more}client`),
      state: severity
        ? `${count(affected)} with ${severity === SEVERITY.error ? "failing calls" : "a warning"}`
        : volume(traffic),
      href: opens ? route.with({ group, name: "", offset: "" }) : undefined,
    };
  }
</script>

<!-- svelte-ignore a11y_no_noninteractive_tabindex (the keyboard must be able to scroll it) -->
<div tabindex="0" role="group" aria-label="Graph of the services">
  <svg
    role="presentation"
    viewBox={plan.viewBox}
    style:max-width="{plan.width}px"
    style:min-width="{plan.width * 0.8}px"
  >
    {#each [0, 1, 2] as level}
      <marker
        id="head-{level}"
        data-tone={severityTone(level)}
        markerUnits="userSpaceOnUse"
        markerWidth="10"
        markerHeight="10"
        refX="8"
        refY="5"
        orient="auto"
      >
        <path d="M0 0 10 5 0 10z" />
      </marker>
    {/each}
    {#each plan.boxes as { box, at } (box.id)}
      {const { name, place, state, href } = $derived(describe(box))}
      {const [enter, leave] = [() => (pointed = box.id), () => (pointed = undefined)]}
      <a {href} onpointerenter={enter} onpointerleave={leave} onfocusin={enter} onfocusout={leave}>
        <title>{`${name}, ${place}: ${state}`}</title>
        <g
          class={{ failing: box.severity, group: box.members.length > 1 }}
          data-tone={severityTone(box.severity)}
          transform="translate({at.x} {at.y})"
        >
          {#each box.members.length > 1 ? [5, 0] : [0] as shift}
            <rect
              x={shift - BOX.width / 2}
              y={shift - BOX.height / 2}
              width={BOX.width - 2 * shift}
              height={BOX.height}
              rx="8"
            />
          {/each}
          <text class="name" y="-10">{fit(name, 22)}</text>
          <text y="5">{fit(place, 27)}</text>
          <text class="state" y="20">{state}</text>
        </g>
      </a>
    {/each}
    {#each plan.arrows.toSorted((a, b) => a.arrow.severity - b.arrow.severity) as { arrow, path } (arrow.id)}
      <path
        class={["arrow", { faded: highlighted && highlighted !== arrow.from && highlighted !== arrow.to }]}
        data-tone={severityTone(arrow.severity)}
        d={path}
        stroke-width={(arrow.severity ? 1.75 : 1) + 2 * Math.sqrt(calls(arrow.traffic) / busiest)}
        marker-end="url(#head-{arrow.severity})"
      >
        <title>{`${names.get(arrow.from)} to ${names.get(arrow.to)}: ${outcome(arrow.traffic)}`}</title>
      </path>
    {/each}
  </svg>
</div>

<style>
  div {
    overflow-x: auto;
  }
  svg {
    display: block;
    margin: auto;
    fill: var(--muted);
    font-size: 11px;
    text-anchor: middle;
  }
  a {
    text-decoration: none;
  }
  marker {
    fill: var(--tone);
  }
  .arrow {
    fill: none;
    stroke: var(--tone);
  }
  .arrow[data-tone="neutral"] {
    opacity: 0.6;
  }
  .arrow.faded {
    opacity: 0.1;
  }
  rect {
    fill: var(--surface);
    stroke: var(--border-strong);
  }
  .group rect {
    fill: var(--sunken);
  }
  .failing rect {
    fill: var(--tone-soft);
    stroke: var(--tone);
  }
  .failing .state {
    fill: var(--tone);
    font-weight: 600;
  }
  .name {
    fill: var(--text);
    font-size: 12.5px;
    font-weight: 600;
  }
  a[href]:hover rect {
    stroke: var(--accent);
  }
</style>
