<!-- @component A service between its callers and the services that it calls. Nodes and edges are links. -->
<script lang="ts">
  import { links } from "../../../routing/links";
  import { session } from "../../../session/session.svelte";
  import { fit } from "../../../text/format";
  import { describe, type Call } from "./calls";
  import { arrange, LABEL, NODE, type Place } from "./layout";
  import { place } from "../names";

  let { name, where, callers, callees }: { name: string; where: string; callers: Call[]; callees: Call[] } = $props();
  const [left, right] = $derived([callers.length, callees.length]);
  const plan = $derived(arrange(left, right));
</script>

<!-- svelte-ignore a11y_no_noninteractive_tabindex (the keyboard must be able to scroll it) -->
<div tabindex="0" role="group" aria-label="Graph of the calls of {name}">
  <svg
    role="presentation"
    viewBox="0 0 {plan.width} {plan.height}"
    style:max-width="{plan.width}px"
    style:min-width="{plan.width * 0.85}px"
  >
    {#snippet box(at: Place["node"], { width, height }: typeof NODE, first: string, second: string)}
      <g transform="translate({at.x} {at.y})">
        <rect x={-width / 2} y={-height / 2} {width} {height} rx="8" />
        {#if first}<text class="first" y={second ? -3 : 4}>{fit(first, Math.floor(width / 7))}</text>{/if}
        {#if second}<text class="second" y={first ? 13 : 4}>{fit(second, Math.floor(width / 5.8))}</text>{/if}
      </g>
    {/snippet}

    {#snippet neighbor(call: Call, at: Place | undefined, title: string)}
      {const { tone, traffic, rule } = $derived(describe(call))}
      {const { name, zone, service, isWorkload } = $derived(call.neighbor)}
      {#if at}
        <a
          class="node"
          href={service ? links.kri(service) : isWorkload ? links.proxy(session.mesh, call.key) : undefined}
        >
          <title>{`${name} ${place(zone, service)}`}</title>
          {@render box(at.node, NODE, name.replace("spiffe://", ""), place(zone, service))}
        </a>
        <g data-tone={tone} class={{ idle: !traffic }}>
          <path class="line" d={at.path} marker-end="url(#arrow)" />
          <a class="edge" href={call.href}>
            <title>{`${title}: ${traffic} ${rule}`}</title>
            {@render box(at.label, traffic ? LABEL : { ...LABEL, height: 24 }, traffic, rule)}
          </a>
        </g>
      {/if}
    {/snippet}

    <marker id="arrow" markerUnits="userSpaceOnUse" markerWidth="8" markerHeight="8" refX="8" refY="4">
      <path d="M0 0 8 4 0 8z" />
    </marker>
    {#each callers as call, index (call.key)}
      {@render neighbor(call, plan.callers[index], `${call.neighbor.name} to ${name}`)}
    {/each}
    <g class="center">{@render box(plan.center, NODE, name, where)}</g>
    {#each callees as call, index (call.key)}
      {@render neighbor(call, plan.callees[index], `${name} to ${call.neighbor.name}`)}
    {/each}
  </svg>
</div>

<style>
  div {
    overflow-x: auto;
  }
  svg {
    display: block;
    margin: 8px auto;
    text-anchor: middle;
    font-variant-numeric: tabular-nums;
  }
  a {
    text-decoration: none;
  }
  rect {
    fill: var(--surface);
    stroke: var(--border-strong);
  }
  .first {
    fill: var(--text);
    font-size: 12.5px;
    font-weight: 600;
  }
  .second,
  marker {
    fill: var(--muted);
    font-size: 11px;
  }
  .center rect {
    fill: var(--accent-soft);
    stroke: var(--accent);
    stroke-width: 1.5;
  }
  .line {
    fill: none;
    stroke: var(--tone);
    stroke-width: 1.75;
  }
  .idle .line {
    stroke-width: 1;
    stroke-dasharray: 3 4;
  }
  .edge rect {
    fill: var(--tone-soft);
    stroke: none;
  }
  .edge .first {
    fill: var(--tone);
  }
  a[href]:hover rect {
    stroke: var(--accent);
  }
</style>
