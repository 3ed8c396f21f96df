<!-- @component Says what a name, address, identity or log line refers to, and leads to it or to a page. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Dialog from "../../components/Dialog.svelte";
  import Failure from "../../components/Failure.svelte";
  import Unanswered from "../../components/Unanswered.svelte";
  import { links } from "../../routing/links";
  import { navigate } from "../../routing/route.svelte";
  import { MESH, OVERVIEW, SYSTEM } from "../../routing/sections";
  import { session } from "../../session/session.svelte";
  import Command from "../../text/Command.svelte";
  import { count } from "../../text/format";
  import { kumactl } from "../../text/kumactl";

  let { onclose }: { onclose: () => void } = $props();
  const TYPING_PAUSE_MS = 120;

  let text = $state("");
  let selected = $state(0);
  /** Enter was pressed before the answer arrived. */
  let confirmed = $state(false);
  const wanted = $derived(text.trim());

  const results = query(async (signal) => {
    const q = wanted;
    if (!q) return undefined;
    await new Promise((resolve) => setTimeout(resolve, TYPING_PAUSE_MS));
    return data(api.GET("/_search", { params: { query: { q } }, signal }));
  });
  const hits = $derived(results.data?.items ?? []);
  const terms = $derived(hits.filter((hit) => !hit.resource));
  const pages = $derived(
    [...OVERVIEW, ...MESH, ...SYSTEM].filter(({ label }) => label.toLowerCase().startsWith(wanted.toLowerCase())),
  );
  const options = $derived([
    ...pages.map(({ label, link }) => ({ label, kind: "Page", detail: "", href: link() })),
    ...hits.flatMap(({ resource, term, meaning }) => {
      if (!resource) return [];
      const kind = [resource.type, session.meshes.length > 1 && resource.mesh, resource.zone]
        .filter(Boolean)
        .join(" · ");
      const detail = term === wanted ? meaning : `${meaning}: ${term}`;
      return { label: resource.displayName, kind, detail, href: links.resource(resource) };
    }),
  ]);
  const current = $derived(Math.min(selected, options.length - 1));

  $effect(() => {
    const option = options[current];
    if (!confirmed || !option || (results.loading && current >= pages.length)) return;
    confirmed = false;
    navigate(option.href);
    onclose();
  });
  $effect(() => void document.getElementById(`search-${current}`)?.scrollIntoView({ block: "nearest" }));

  function onkeydown(event: KeyboardEvent) {
    const step = { ArrowDown: 1, ArrowUp: -1, Enter: 0 }[event.key];
    if (step === undefined || event.isComposing) return;
    event.preventDefault();
    confirmed = step === 0;
    if (options.length) selected = (current + step + options.length) % options.length;
  }
</script>

<Dialog title="Search" {onclose}>
  <input
    role="combobox"
    aria-label="Search"
    aria-autocomplete="list"
    aria-controls="search-results"
    aria-expanded={options.length > 0}
    aria-activedescendant={options.length ? `search-${current}` : undefined}
    placeholder="A name, address, SPIFFE ID or line of Envoy's log"
    autocomplete="off"
    spellcheck="false"
    bind:value={text}
    oninput={() => ([selected, confirmed] = [0, false])}
    {onkeydown}
  />
  {#if results.error}<Failure error={results.error} retry={results.refresh} />{/if}
  {#if terms.length}
    <dl class="facts">
      {#each terms as { term, meaning }}<dt><code>{term}</code></dt>
        <dd>{meaning}.</dd>{/each}
    </dl>
  {/if}
  <div id="search-results" role="listbox" aria-label="Results" aria-busy={results.loading} hidden={!options.length}>
    {#each options as { label, kind, detail, href }, index}
      <a id="search-{index}" role="option" aria-selected={index === current} tabindex="-1" {href} onclick={onclose}>
        <span class="row spread"><strong>{label}</strong> <small class="muted">{kind}</small></span>
        {#if detail}<small class="muted">{detail}</small>{/if}
      </a>
    {/each}
  </div>
  <Unanswered unknown={results.data?.unknown ?? []} />
  <div class="row spread">
    <small class="muted" role="status">
      {#if !wanted}
        <kbd>↑</kbd> <kbd>↓</kbd> to select, <kbd>Enter</kbd> to open
      {:else if results.loading}
        Searching…
      {:else if options.length + terms.length}
        {count(options.length + terms.length, "result")}{results.data?.more ? ", and more: be more specific" : ""}
      {:else if results.data}
        Nothing was found in any mesh. Try a part of a name. Deleted resources are in Changes.
      {/if}
    </small>
    {#if wanted}<Command command={kumactl(["search", wanted], { mesh: "" })} />{/if}
  </div>
</Dialog>

<style>
  input {
    padding: 8px 12px;
  }
  dl {
    padding: 12px;
    border-radius: var(--radius);
    background: var(--sunken);
  }
  [role="listbox"] {
    max-height: 46dvh;
    overflow-y: auto;
  }
  a {
    display: block;
    padding: 6px 12px;
    border-radius: 6px;
    color: inherit;
    text-decoration: none;
  }
  a:hover {
    background: var(--sunken);
  }
  a[aria-selected="true"] {
    background: var(--accent-soft);
    box-shadow: inset 3px 0 var(--accent);
  }
</style>
