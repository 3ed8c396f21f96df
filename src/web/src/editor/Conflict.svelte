<!-- @component Shows a draft beside the version that somebody else has saved, and merges them. All three texts are YAML. -->
<script lang="ts">
  import Card from "../components/Card.svelte";
  import Notice from "../components/Notice.svelte";
  import { formatPath } from "../manifest/field-path";
  import { incomingChanges } from "../manifest/merge";
  import { parseManifest, setField, toYaml } from "../manifest/yaml-text";
  import Diff from "../text/Diff.svelte";

  let {
    base,
    mine,
    theirs,
    history,
    onmerged,
  }: { base: string; mine: string; theirs: string; history: string; onmerged: (text: string) => void } = $props();
  const choices = $state<Record<string, string>>({});
  const draft = $derived(parseManifest(mine).fields);
  const changes = $derived(
    draft ? incomingChanges(parseManifest(base).fields, draft, parseManifest(theirs).fields) : [],
  );
  const conflicts = $derived(changes.filter((change) => change.conflict));

  function merge() {
    const taken = changes.filter(({ conflict, path }) => !conflict || choices[formatPath(path)] === "theirs");
    onmerged(taken.reduce((text, change) => setField(text, change.path, change.theirs), mine));
  }
</script>

<Card title="Conflict">
  <div class="stack">
    <Notice title="This resource was changed while you edited it">
      {#if !draft}Correct the YAML of your draft, and then merge.
      {:else if conflicts.length}Choose a value for each field that both of you changed. All other changes are kept.
      {:else}The changes do not overlap, so a merge keeps both.{/if}
      <a href={history}>See who changed it</a>.
    </Notice>
    <div class="columns">
      <div class="stack tight">
        <h3>Your changes</h3>
        <Diff before={base} after={mine} context={3} />
      </div>
      <div class="stack tight">
        <h3>Their changes</h3>
        <Diff before={base} after={theirs} context={3} />
      </div>
    </div>
    {#each conflicts as conflict}
      {const field = $derived(formatPath(conflict.path))}
      <fieldset class="columns">
        <legend class="mono">{field}</legend>
        {#each ["mine", "theirs"] as const as side}
          <label>
            <input
              type="radio"
              name={field}
              checked={choices[field] === side}
              onchange={() => (choices[field] = side)}
            />
            Keep {side}
            <code>{toYaml(conflict[side]) || "(removed)"}</code>
          </label>
        {/each}
      </fieldset>
    {/each}
    <p>
      <button
        class="primary"
        disabled={!draft || conflicts.some(({ path }) => !choices[formatPath(path)])}
        onclick={merge}
      >
        Merge into my draft
      </button>
    </p>
  </div>
</Card>

<style>
  fieldset {
    min-width: 0;
    margin: 0;
    padding: 4px 0 0;
    border: none;
    overflow-wrap: anywhere;
  }
  label {
    padding: 8px 12px;
    border: 1px solid var(--border-strong);
    border-radius: var(--radius);
    cursor: pointer;
  }
  label:has(:checked) {
    border-color: var(--accent);
    background: var(--accent-soft);
  }
  code {
    display: block;
    margin-left: 24px;
    white-space: pre-wrap;
  }
</style>
