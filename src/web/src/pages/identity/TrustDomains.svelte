<!-- @component Which proxies accept the certificates of each trust domain. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Badge from "../../components/Badge.svelte";
  import Card from "../../components/Card.svelte";
  import Empty from "../../components/Empty.svelte";
  import Table from "../../components/Table.svelte";
  import { links } from "../../routing/links";
  import { session } from "../../session/session.svelte";

  let { domains }: { domains: Schema<"TrustDomainSummary">[] } = $props();
  const STAGES = {
    distributing: "Distributing the new CA",
    issuing: "Issuing new certificates",
    removing: "Removing the old CA",
  };
  const everybody = session.mode === "global" ? "All zones" : "All proxies of this zone";
</script>

<Card title="Who trusts whom" flush>
  <Table label="Trust domains" columns={["Identities of", "Are trusted by", "Because of", "Rotation"]} rows={domains}>
    {#snippet row({ name, everywhere, zones, trusts, stage })}
      <td class="mono nowrap">spiffe://{name}</td>
      <td class="nowrap">{everywhere ? everybody : `Only ${zones.join(", ")}`}</td>
      <td class="nowrap">
        {#each trusts as trust}<p>
            <a href={links.policy(session.mesh, "MeshTrust", trust)}>MeshTrust {trust}</a>
          </p>{/each}
      </td>
      <td class="muted nowrap">
        {#if stage}<Badge tone="info" label={STAGES[stage]} />{:else}None in progress{/if}
      </td>
    {/snippet}
    {#snippet empty()}
      <Empty title="This mesh has no MeshTrust">
        <p>A MeshIdentity with the provider Bundled creates one. With SPIRE, the SPIRE server decides whom to trust.</p>
        {#if session.may("preview", "MeshIdentity")}
          <p><a class="button" href={links.edit({ kind: "MeshIdentity" })}>Create a MeshIdentity</a></p>
        {/if}
      </Empty>
    {/snippet}
  </Table>
</Card>

<style>
  td p + p {
    margin-top: 6px;
  }
</style>
