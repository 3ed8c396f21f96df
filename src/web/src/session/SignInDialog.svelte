<!-- @component Asks for a user token. The page behind it keeps its state. -->
<script lang="ts">
  import { ApiError } from "../api/client";
  import Dialog from "../components/Dialog.svelte";
  import Notice from "../components/Notice.svelte";
  import Command from "../text/Command.svelte";
  import { credentials } from "./credentials.svelte";
  import { session } from "./session.svelte";

  let token = $state("");
  let error = $state<ApiError>();
  let busy = $state(false);

  async function onsubmit(event: SubmitEvent) {
    event.preventDefault();
    busy = true;
    // A token that was copied from a terminal may contain line breaks.
    await session.signIn(token.replace(/\s/g, "")).catch((thrown) => (error = ApiError.from(thrown)));
    busy = false;
  }
</script>

<Dialog title="Sign in" onclose={() => (session.signingIn = false)}>
  {#if credentials.rejected}
    <p>Your token has expired or was revoked. Sign in again to continue. Unsaved changes are kept.</p>
  {/if}
  {#if !window.isSecureContext}
    <Notice title="This connection is not encrypted">
      Others on the network can read your token. Use the HTTPS port of the control plane, 5682 by default.
    </Notice>
  {/if}
  <form class="stack" {onsubmit}>
    <label class="stack tight">
      <strong>User token</strong>
      <input type="password" autocomplete="off" required aria-invalid={error?.denied} bind:value={token} />
    </label>
    {#if error}
      <Notice tone="bad" title={error.denied ? "The token was not accepted" : "Could not sign in"}>
        {error.denied
          ? "Check that it is a complete user token of this control plane, and has not expired."
          : error.message}
      </Notice>
    {/if}
    <div class="stack tight">
      <p class="muted">The token is kept only in this tab. An administrator creates one with:</p>
      {#if session.kubernetes}<Command command="kumactl connect" />{/if}
      <Command command="kumactl generate user-token --name NAME --valid-for 12h" />
    </div>
    <div class="row">
      <button class="primary" disabled={busy}>Sign in</button>
      {#if credentials.rejected}
        <button type="button" onclick={() => session.signOut()}>Continue without a token</button>
      {/if}
    </div>
  </form>
</Dialog>
