<!-- @component Effective values, each with the policy or default that set it, and the values that lost. -->
<script lang="ts">
  import type { Schema } from "../api/client";
  import Table from "../components/Table.svelte";
  import { count } from "../text/format";
  import PolicyLink from "./PolicyLink.svelte";

  let { label, values }: { label: string; values: Schema<"EffectiveValue">[] } = $props();
  /** Longer lists and objects are folded. */
  const INLINE_LENGTH = 36;
  const text = (value: unknown) => (typeof value === "string" ? value : JSON.stringify(value));
</script>

<Table {label} columns={["Setting", "Value", "Set by"]} rows={values}>
  {#snippet row({ kind, field, matches, value, source, policy, overridden })}
    <td class="setting">
      <span class="muted">{kind}</span>
      {field}
      {#if matches}<p class="muted">for <code>{text(matches)}</code></p>{/if}
    </td>
    <td class="value">
      {#if typeof value === "object" && text(value).length > INLINE_LENGTH}
        <details>
          <summary>{Array.isArray(value) ? count(value.length, "item") : "Fields"}</summary>
          <pre>{JSON.stringify(value, null, 2)}</pre>
        </details>
      {:else}<code>{text(value)}</code>{/if}
    </td>
    <td class="source">
      {#if policy}
        <PolicyLink {policy} />
      {:else}
        <span class="muted">{source === "Patch" ? "A MeshProxyPatch" : "Built-in default"}</span>
      {/if}
      {#each overridden as lost}
        <p class="muted">
          Overrides <del><code>{text(lost.value)}</code></del> of <PolicyLink policy={lost.policy} />: {lost.reason}
        </p>
      {/each}
    </td>
  {/snippet}
</Table>

<style>
  td {
    padding-block: 6px;
    overflow-wrap: anywhere;
  }
  .setting {
    width: 38%;
    min-width: 200px;
  }
  .value {
    width: 26%;
    min-width: 120px;
  }
  .source {
    min-width: 240px;
  }
</style>
