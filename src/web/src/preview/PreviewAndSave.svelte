<!-- @component Previews a write, and then saves it or, on Kubernetes, shows how. It previews again when `write` changes. -->
<script lang="ts">
  import { untrack } from "svelte";
  import Failure from "../components/Failure.svelte";
  import Notice from "../components/Notice.svelte";
  import { yamlForPlatform } from "../manifest/forms";
  import { toJson } from "../manifest/yaml-text";
  import { links } from "../routing/links";
  import { navigate } from "../routing/route.svelte";
  import Code from "../text/Code.svelte";
  import Diff from "../text/Diff.svelte";
  import { count } from "../text/format";
  import KubectlSteps from "./KubectlSteps.svelte";
  import PreviewReport from "./PreviewReport.svelte";
  import { sameConsequences } from "./summary";
  import {
    previewWrite,
    requestPreview,
    saveWrite,
    stageWrite,
    toRolloutObject,
    WriteConflict,
    type PreviewedWrite,
    type Write,
  } from "./write";

  interface Props {
    write: Write;
    saveLabel?: string;
    /** By default, it goes to the page of the change. */
    onsaved?: (revision: number) => void;
    oncancel?: () => void;
    onconflict?: () => void;
  }
  let {
    write,
    saveLabel,
    onsaved = (revision) => navigate(links.change(revision)),
    oncancel,
    onconflict,
  }: Props = $props();

  const content = $derived(toJson(write));
  let previewed = $state.raw<PreviewedWrite>();
  let error = $state.raw<unknown>();
  let saving = $state(false);
  let showsRollout = $state(false);
  let revised = $state(false);
  /** Counts previews, so that the answer to an earlier one is ignored. */
  let round = 0;
  const actions = $derived(previewed?.report?.resources.map(({ action }) => action) ?? []);
  const writes = $derived(
    actions.some((action) => action !== "unchanged") &&
      actions.every((action) => !["refused", "skipped"].includes(action)),
  );
  /** The resources of users that would be deleted with a Mesh. */
  const contents = $derived(previewed?.report?.resources[0]?.contents);
  let confirmed = $state(false);

  $effect(() => {
    void content;
    // A save can itself change `write`.
    untrack(() => saving || preview());
  });
  $effect(() => () => round++);

  async function preview() {
    const own = ++round;
    [previewed, error, revised, confirmed] = [undefined, undefined, false, false];
    try {
      const answer = await previewWrite(write);
      if (own === round) previewed = answer;
    } catch (thrown) {
      if (own === round) fail(thrown);
    }
  }

  async function save({ inStages = false } = {}) {
    const [shown, own, done] = [previewed, round, onsaved];
    if (!shown?.report) return;
    [saving, error] = [true, undefined];
    try {
      // Other policies may have changed while the user read the preview.
      const report = await requestPreview(shown.request);
      if (own !== round) return;
      revised = !sameConsequences(shown.report, report);
      if (revised) [previewed, confirmed] = [{ ...shown, report }, false];
      else if (inStages) {
        const rollout = await stageWrite(shown);
        navigate(links.changes({ rollout }));
      } else done(await saveWrite(shown));
    } catch (thrown) {
      fail(thrown);
    } finally {
      saving = false;
    }
  }

  function fail(thrown: unknown) {
    error = thrown;
    if (!(thrown instanceof WriteConflict)) return;
    previewed = undefined;
    onconflict?.();
  }
</script>

<div class="stack">
  {#if previewed?.report}
    {const { verb, body, current } = $derived(previewed)}
    <PreviewReport report={previewed.report} />
    {#if contents}
      <Notice tone="bad" title="This also deletes {count(contents.total, 'resource')} that users have written">
        {#each contents.items as { type, name }}<p>{type} {name}</p>{/each}
        {#if contents.total > contents.items.length}
          <p class="muted">{count(contents.total - contents.items.length)} more are not listed.</p>
        {/if}
        <p>A rollback cannot restore Secrets.</p>
      </Notice>
      {#if !current.kubernetes}
        <label class="row"><input type="checkbox" bind:checked={confirmed} /> Delete these resources too</label>
      {/if}
    {/if}
    {#if writes}
      <details open={!current.stored}>
        <summary>Changes to the resource</summary>
        <Diff
          before={yamlForPlatform(current.stored?.manifest ?? "", current)}
          after={verb === "apply" ? yamlForPlatform(body, current) : ""}
        />
      </details>
      {#if current.kubernetes}<KubectlSteps {previewed} onarrived={onsaved} retry={preview} />
        {#if current.stageable}
          <details bind:open={showsRollout}>
            <summary>Roll it out in stages instead</summary>
            {#if showsRollout}
              <p class="muted">
                Create this object with kubectl, and follow it in <a href={links.changes()}>Changes</a>.
              </p>
              <Code text={toRolloutObject(previewed)} label="the rollout" />
            {/if}
          </details>
        {/if}
      {/if}
    {/if}
  {:else if previewed}
    <Notice tone="info" title="This cannot be changed here">{previewed.current.readOnly}</Notice>
  {:else if !error}
    <p class="muted" aria-busy="true">Computing what would change…</p>
  {/if}

  {#if error instanceof WriteConflict}
    <Notice title="Nothing was saved">
      {error.message} <a href={links.resource(write)}>See the stored version</a>.
    </Notice>
  {:else if error}
    <Failure {error} />
  {:else if revised}
    <Notice title="Nothing was saved, because the mesh has changed">
      The write now has other effects. Read the new preview above.
    </Notice>
  {/if}

  <div class="row">
    {#if writes && !previewed?.current.kubernetes}
      <button
        class={write.verb === "delete" ? "danger" : "primary"}
        disabled={saving || (Boolean(contents) && !confirmed)}
        onclick={() => save()}
      >
        {saveLabel ?? (write.verb === "delete" ? "Delete" : "Save")}
      </button>
      {#if previewed?.current.stageable}
        <button disabled={saving} onclick={() => save({ inStages: true })}>Roll out in stages</button>
        <span class="muted">One proxy, a tenth, one zone, then all. It is reverted if calls fail.</span>
      {/if}
    {:else if error}
      <button onclick={preview}>Preview again</button>
    {/if}
    {#if saving}<span class="muted" role="status">Saving…</span>{:else if oncancel}<button onclick={oncancel}>
        Cancel
      </button>{/if}
  </div>
</div>

<style>
  details[open] summary {
    margin-bottom: 8px;
  }
</style>
