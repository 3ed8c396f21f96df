<!-- @component Where a problem occurs, since when, and the change that may have caused it. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import { links } from "../../routing/links";
  import { session } from "../../session/session.svelte";
  import { count } from "../../text/format";
  import Prose from "../../text/Prose.svelte";
  import Time from "../../text/Time.svelte";
  import Details from "../../traffic/Details.svelte";
  import ChangeLine from "../changes/ChangeLine.svelte";
  import LastChange from "../changes/LastChange.svelte";

  /** An earlier change is an unlikely cause, and is not mentioned. */
  const JUST_BEFORE_MS = 10 * 60_000;

  let { item, meaning, changes }: { item: Schema<"CheckItem">; meaning: string; changes: Schema<"HistoryEntry">[] } =
    $props();
  const { origins = [], details = [], mesh = "", zone, dataplane, since } = $derived(item);
  const policy = $derived(origins.find(({ type }) => session.kind(type)?.policy));
  const before = $derived(
    changes.find((entry) => {
      const lead = Date.parse(since ?? "") - Date.parse(entry.time);
      return lead >= 0 && lead < JUST_BEFORE_MS && (!entry.mesh || entry.mesh === mesh);
    }),
  );
</script>

{#snippet justBefore()}
  {#if before}<p><span class="muted">Just before:</span> <ChangeLine entry={before} /></p>{/if}
{/snippet}

<div class="row spread">
  <p>
    {#each origins as origin, index}
      {index ? ", " : ""}<a href={links.resource(origin)}><strong>{origin.type} {origin.name}</strong></a>
    {:else}
      {#if dataplane}Unknown cause{:else}<a href={zone ? links.zone(zone) : links.controlPlane()}>
          <strong>Control plane</strong>
        </a>{/if}
    {/each}
    <span class="muted">
      {#if mesh && session.meshes.length > 1}of mesh {mesh}{/if}
      {#if dataplane && origins[0]?.type !== "Dataplane"}on <a href={links.proxy(mesh, dataplane)}>{dataplane}</a>{/if}
      {#if zone}in zone <a href={links.zone(zone)}>{zone}</a>{/if}
      {#if item.similar}and {count(item.similar)} more{/if}
    </span>
  </p>
  {#if since}<span class="muted">Began <Time at={since} /></span>{/if}
</div>
{#if details.length}
  <p><Prose text={item.message} /></p>
  <Details lines={details} />
{:else}
  {#if item.message !== meaning}<p class="mono">{item.message}</p>{/if}
  {#if policy}<LastChange resource={policy} children={justBefore} />{:else}{@render justBefore()}{/if}
{/if}

<style>
  p {
    overflow-wrap: anywhere;
  }
</style>
