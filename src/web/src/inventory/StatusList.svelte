<!-- @component A list of services or proxies: its summary, filters and pages. Children are its table. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import Answer from "../components/Answer.svelte";
  import Card from "../components/Card.svelte";
  import Choice from "../list/Choice.svelte";
  import Filter from "../list/Filter.svelte";
  import Pager from "../list/Pager.svelte";
  import StatusFilter from "../list/StatusFilter.svelte";
  import type { Status, Verdict } from "../design/tone";
  import { route } from "../routing/route.svelte";
  import { summarize, type CountedPage } from "./health";
  import Unanswered from "../components/Unanswered.svelte";

  interface Props {
    page: CountedPage;
    statuses: Record<string, Status>;
    noun: string;
    /** Replaces the summary, which it gets. */
    answer?: Snippet<[Omit<Verdict, "detail">]>;
    filters?: Snippet;
    children: Snippet;
  }
  let { page, statuses, noun, answer, filters, children }: Props = $props();
  const filtered = $derived(["name", "zone", "kind", "service"].some(route.get));
  const subject = $derived(filtered ? `matching ${noun}` : noun);
  const summary = $derived(
    summarize(page, statuses, subject) ?? { tone: "neutral" as const, title: `There is no ${subject}` },
  );
  const zone = $derived(route.get("zone"));
</script>

{#if answer}{@render answer(summary)}{:else}<Answer {...summary} />{/if}
<Unanswered unknown={page.unknown} />
<div class="row spread">
  <div class="row">
    <Filter label="Filter by name" param="name" />
    {#if page.zones.length > 1 || zone}
      <Choice label="Zone" param="zone" all="All zones" values={page.zones} />
    {/if}
    {@render filters?.()}
  </div>
  <StatusFilter param="status" {statuses} counts={page.counts} />
</div>
<Card flush>{@render children()}<Pager total={page.total} /></Card>
