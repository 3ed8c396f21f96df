<!-- @component The page of an address that is not in the table: it leads to the right page, if there is one. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { query } from "../api/query.svelte";
  import Empty from "../components/Empty.svelte";
  import Loaded from "../components/Loaded.svelte";
  import PageHeader from "../components/PageHeader.svelte";
  import { links } from "./links";
  import { redirectTarget } from "./redirects";
  import { navigate, route } from "./route.svelte";

  const target = query((signal) => redirectTarget(route.segments, signal));

  $effect(() => {
    const href = target.data;
    if (href) untrack(() => navigate(href, { replace: true }));
  });
</script>

{#if !target.loading}<PageHeader title="Page not found" />{/if}
<Loaded query={target}>
  <Empty title="There is no page at this address">Go to <a href={links.now()}>Now</a>, or search with Ctrl-K.</Empty>
</Loaded>
