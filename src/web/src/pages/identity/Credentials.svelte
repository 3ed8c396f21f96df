<!-- @component The certificates and tokens in use, most urgent first. -->
<script lang="ts">
  import type { Schema } from "../../api/client";
  import Badge from "../../components/Badge.svelte";
  import Card from "../../components/Card.svelte";
  import Table from "../../components/Table.svelte";
  import { links } from "../../routing/links";
  import { session } from "../../session/session.svelte";
  import { capitalize, count } from "../../text/format";
  import Prose from "../../text/Prose.svelte";
  import Time from "../../text/Time.svelte";

  let { credentials }: { credentials: Schema<"CredentialGroup">[] } = $props();
  const TONES = { Valid: "ok", Expiring: "warn", Expired: "bad", NotYetValid: "bad" } as const;
  const global = session.mode === "global";
</script>

<Card title="What expires when" flush>
  <Table
    label="Credentials"
    columns={["Credential", "Status", "First expiry", ...(global ? ["Zone"] : []), "Belongs to"]}
    rows={credentials}
  >
    {#snippet row({ credential, state, expires, zone, resource, proxies, remedy })}
      <td>
        <span class="nowrap">{capitalize(credential)}</span>
        {#if state !== "Valid"}<p class="muted"><Prose text={capitalize(remedy)} />.</p>{/if}
      </td>
      <td><Badge tone={TONES[state]} label={state} /></td>
      <td class="nowrap">{expires.slice(0, "YYYY-MM-DD".length)} <span class="muted"><Time at={expires} /></span></td>
      {#if global}<td>{zone || "Global"}</td>{/if}
      <td class="nowrap">
        {#if resource.type === "GlobalSecret"}
          <a href={zone ? links.zone(zone) : links.controlPlane()}>Control plane</a>
        {:else}
          <a href={links.resource(resource)}>{resource.type} {resource.name}</a>
        {/if}
        {#if proxies > 1}<span class="muted">and {count(proxies - 1)} more</span>{/if}
      </td>
    {/snippet}
  </Table>
</Card>

<style>
  p {
    max-width: 48ch;
  }
</style>
