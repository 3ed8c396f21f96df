<!-- @component Why a request failed, and what to do next. -->
<script lang="ts">
  import { ApiError } from "../api/client";
  import { session } from "../session/session.svelte";
  import Notice from "./Notice.svelte";

  let { error, retry }: { error: unknown; retry?: () => void } = $props();
  const failure = $derived(ApiError.from(error));
  const [title, advice] = $derived.by(() => {
    if (failure.status === 0) return ["The control plane does not answer", "Check your network and kuma-cp."];
    if (failure.status === 401) return ["You are not signed in", ""];
    if (failure.status === 403) return ["You do not have permission", "Ask an administrator, or use another token."];
    if (failure.status === 404) return ["Not found", "It may have been deleted. Look in Changes, or search for it."];
    return [failure.title, ""];
  });
</script>

<Notice tone={failure.denied ? "warn" : "bad"} {title}>
  <div class="stack tight">
    <div>
      {#if failure.message !== title}<p>{failure.message}</p>{/if}
      {#each failure.causes as { field, message }}<p><code>{field}</code>: {message}</p>{/each}
      <p>{advice}</p>
    </div>
    {#if failure.denied}
      <p><button type="button" onclick={() => (session.signingIn = true)}>Sign in</button></p>
    {:else if retry}
      <p><button type="button" onclick={retry}>Try again</button></p>
    {/if}
  </div>
</Notice>
