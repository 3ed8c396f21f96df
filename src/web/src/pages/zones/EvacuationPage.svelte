<!-- @component The dry run of a drain: what would fail without a zone, and the load that the others would get. -->
<script lang="ts">
  import { api, ApiError, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Answer from "../../components/Answer.svelte";
  import Card from "../../components/Card.svelte";
  import Empty from "../../components/Empty.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Notice from "../../components/Notice.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import Table from "../../components/Table.svelte";
  import Pager from "../../list/Pager.svelte";
  import { links } from "../../routing/links";
  import { PAGE_SIZE, pageOf } from "../../routing/paging";
  import { route } from "../../routing/route.svelte";
  import { session } from "../../session/session.svelte";
  import Command from "../../text/Command.svelte";
  import { count } from "../../text/format";
  import { kumactl } from "../../text/kumactl";
  import Prose from "../../text/Prose.svelte";
  import Time from "../../text/Time.svelte";
  import { rate } from "../../traffic/rates";

  /** Each answer makes all zones probe each other. */
  const REFRESH_MS = 30_000;
  const NUMBERS = ["Instances", "Calls/s now", "Calls/s after"].map((label) => ({ label, number: true }));

  const zone = route.param("name");
  // As one text, so that an equal list is no new input of the query.
  const meshes = $derived(JSON.stringify(session.meshes));
  const assessment = query(assessAllMeshes, { kinds: ["Zone", "ZoneInsight", "MeshDrain"], everyMs: REFRESH_MS });
  const drain = kumactl(["drain", "zone", zone], { mesh: "" });

  /** As `kumactl drain zone` does. Meshes that have nothing in the zone are left out. */
  async function assessAllMeshes(signal: AbortSignal) {
    const all = [];
    let unmatched: unknown = new Error("There is no mesh.");
    for (const mesh of JSON.parse(meshes) as string[]) {
      const params = { path: { mesh }, query: { zone } };
      try {
        all.push({ mesh, ...(await data(api.GET("/meshes/{mesh}/_drain-assessment", { params, signal }))) });
      } catch (error) {
        if (ApiError.from(error).status !== 404) throw error;
        unmatched = error;
      }
    }
    if (!all.length) throw unmatched;
    return {
      time: new Date().toISOString(),
      meshes: all.map(({ mesh }) => mesh),
      obstacles: all.flatMap(({ mesh, obstacles }) => obstacles.map((it) => ({ mesh, ...it }))),
      loads: all.flatMap(({ mesh, loads }) => loads.map((it) => ({ mesh, ...it }))),
      notes: new Set(all.flatMap(({ notes }) => notes)),
    };
  }
</script>

<PageHeader
  title="Evacuate {zone}"
  question="Can this zone be lost?"
  crumbs={[
    { label: "Zones", href: links.zones() },
    { label: zone, href: links.zone(zone) },
  ]}
  command={drain.replace("drain zone", "drain zone --dry-run")}
/>
<Loaded query={assessment}>
  {#snippet children({ time, meshes, obstacles, loads, notes })}
    {#snippet coverage()}Checked <Time at={time} />, in {meshes.length > 1 ? "the meshes" : "mesh"}
      {meshes.join(", ")}.{/snippet}
    {#if obstacles.length}
      <Answer tone="bad" title="Zone {zone} cannot be lost without failed calls.">
        The dry run has found {count(obstacles.length, "obstacle")}. Nothing was changed. {@render coverage()}
      </Answer>
    {:else}
      <Answer tone={notes.size ? "warn" : "ok"} title="Zone {zone} can be lost.">
        Its calls have somewhere else to go. Check below whether those instances can take the load. {@render coverage()}
      </Answer>
    {/if}
    {#each notes as note}<Notice><Prose text={note} /></Notice>{/each}
    {#if obstacles.length}
      <Card title="Obstacles" flush>
        <Table
          label="Obstacles"
          columns={["Mesh", "Service or zone", "Cause and remedy", "Callers"]}
          rows={pageOf(obstacles, "obstacles", PAGE_SIZE)}
        >
          {#snippet row({ mesh, subject, message, callers })}
            {const more = $derived(callers.total - callers.items.length)}
            <td>{mesh}</td>
            <td>{subject}</td>
            <td><Prose text={message} /></td>
            <td>{callers.items.join(", ") || "–"}{more ? ` and ${count(more)} more` : ""}</td>
          {/snippet}
        </Table>
        <Pager total={obstacles.length} param="obstacles" />
      </Card>
    {/if}
    <Card title="Load on the remaining instances" flush>
      <Table label="Load" columns={["Mesh", "Service", "Zone", ...NUMBERS]} rows={pageOf(loads, "offset", PAGE_SIZE)}>
        {#snippet row(load)}
          <td>{load.mesh}</td>
          <td>{load.service}</td>
          <td>{load.zone}</td>
          {#each [load.instances, load.callsBefore, load.callsAfter] as value}
            <td class="number">{rate(value)}</td>
          {/each}
        {/snippet}
        {#snippet empty()}<Empty title="None of the calls of the last minute would move" />{/snippet}
      </Table>
      <Pager total={loads.length} />
    </Card>
    <Card title="Move its calls in steps"><Command command={drain} /></Card>
  {/snippet}
</Loaded>
