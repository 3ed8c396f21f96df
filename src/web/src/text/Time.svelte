<!-- @component A time relative to now: "3 minutes ago", "in 5 days". Its tooltip has the exact time. -->
<script lang="ts">
  import { now } from "./clock";
  import { duration } from "./format";

  /** RFC 3339, or milliseconds since 1970. */
  let { at }: { at: string | number | null | undefined } = $props();
  const date = $derived(new Date(at ?? NaN));
  const age = $derived(now() - date.getTime());
</script>

{#if Number.isNaN(age)}
  <span class="muted">unknown</span>
{:else}
  <time class="nowrap" datetime={date.toISOString()} title={date.toString()}>
    {Math.abs(age) < 2000 ? "just now" : age > 0 ? `${duration(age)} ago` : `in ${duration(age)}`}
  </time>
{/if}
