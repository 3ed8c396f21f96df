<!-- @component Who the user is, and their theme. -->
<script lang="ts">
  import type { Schema } from "../api/client";
  import { session } from "../session/session.svelte";
  import { stored } from "../session/storage";

  let { access }: { access?: Schema<"UserAccess"> } = $props();

  const METHODS = {
    localhost: "On the same machine",
    token: "Signed in with a token",
    oidc: "Signed in with single sign-on",
    certificate: "Signed in with a certificate",
    anonymous: "Not signed in",
  };
  const storedTheme = stored("localStorage", "theme");
  let theme = $state(storedTheme.get());

  $effect(() => {
    storedTheme.set(theme);
    document.documentElement.dataset.theme = theme;
  });
</script>

<div class="account stack tight">
  {#if access}
    <p>
      {#if access.authentication !== "anonymous"}<strong>{access.name}</strong><br />{/if}
      <span class="muted">{METHODS[access.authentication]}</span>
    </p>
  {/if}
  <div class="row spread">
    <select aria-label="Theme" bind:value={theme}>
      <option value="">Auto theme</option>
      <option value="light">Light</option>
      <option value="dark">Dark</option>
    </select>
    {#if access?.authentication === "token" || access?.authentication === "oidc"}
      <button onclick={() => session.signOut()}>Sign out</button>
    {:else if access?.authentication === "anonymous"}
      <button class="primary" onclick={() => (session.signingIn = true)}>Sign in</button>
    {/if}
  </div>
</div>

<style>
  .account {
    padding: 12px 4px 4px;
    border-top: 1px solid var(--border);
    font-size: 0.75rem;
  }
  select,
  button {
    min-height: 28px;
    padding-block: 2px;
    font-size: inherit;
  }
  select {
    padding-inline: 4px;
    border-color: var(--border);
  }
</style>
