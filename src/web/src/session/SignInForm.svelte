<!-- @component Offers single sign-on, and asks for a user token. -->
<script lang="ts">
  import { ApiError } from "../api/client";
  import Notice from "../components/Notice.svelte";
  import Command from "../text/Command.svelte";
  import { config } from "./config";
  import { credentials } from "./credentials.svelte";
  import { session } from "./session.svelte";
  import { sso } from "./sso.svelte";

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

{#if credentials.rejected}
  <p>Your token has expired or was revoked. Sign in again to continue. Unsaved changes are kept.</p>
{/if}
{#if !window.isSecureContext}
  <Notice title="This connection is not encrypted">
    Others on the network can read your token. Use the HTTPS port of the control plane, 5682 by default.
  </Notice>
{/if}
{#if sso.error}<Notice tone="bad" title="Single sign-on has failed">{sso.error.message}</Notice>{/if}
{#if config.singleSignOn}
  <p><button class="primary" onclick={() => sso.start()}>Use your company's account</button></p>
  <p class="muted">Or sign in with a token of this control plane.</p>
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
    <button class={{ primary: !config.singleSignOn }} disabled={busy}>Sign in</button>
    {#if credentials.rejected}
      <button type="button" onclick={() => session.signOut()}>Sign out</button>
    {/if}
  </div>
</form>
