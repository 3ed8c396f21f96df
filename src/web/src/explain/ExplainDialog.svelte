<!-- @component Explains the request in the address, and offers the permission if one is missing. -->
<script lang="ts">
  import { api, data, type Schema } from "../api/client";
  import { query } from "../api/query.svelte";
  import Dialog from "../components/Dialog.svelte";
  import Failure from "../components/Failure.svelte";
  import Loaded from "../components/Loaded.svelte";
  import Notice from "../components/Notice.svelte";
  import { kumactl } from "../text/kumactl";
  import type { Write } from "../preview/write";
  import { links } from "../routing/links";
  import { route } from "../routing/route.svelte";
  import { session } from "../session/session.svelte";
  import Command from "../text/Command.svelte";
  import { CLOSED } from "./address";
  import Remedy from "./Remedy.svelte";
  import RequestSteps from "./RequestSteps.svelte";

  const ANY_GATEWAY = "-";
  const FIELDS = [
    { name: "from", label: "From", placeholder: "Workload or proxy" },
    { name: "to", label: "To", placeholder: "service[:port], or the URL of a gateway", required: true },
    { name: "method", label: "Method", placeholder: "GET" },
    { name: "path", label: "Path", placeholder: "/" },
  ];
  const request = $derived({
    from: route.get("from"),
    to: route.get("to"),
    method: route.get("method"),
    path: route.get("path"),
    header: route.get("headers").split(/\r?\n/).filter(Boolean),
  });
  let proposal = $state.raw<Write>();
  let saved = $state<number>();

  const explanation = query(
    async (signal) => {
      const { from, to, method, path, header } = request;
      if (!to || (!from && !to.includes("://"))) return undefined;
      const params = {
        path: { mesh: session.mesh, name: from || ANY_GATEWAY },
        query: { to, method: method || "GET", path: path || "/", header },
      };
      return data(api.GET("/meshes/{mesh}/dataplanes/{name}/_explain/request", { params, signal }));
    },
    { proxies: true, everyMs: 5000 },
  );

  function onsubmit(event: SubmitEvent & { currentTarget: HTMLFormElement }) {
    event.preventDefault();
    const fields = [...new FormData(event.currentTarget)].map(([name, value]) => [name, String(value).trim()]);
    route.set(Object.fromEntries(fields));
  }

  /** A service can be out of scope because the caller has no permission for it. */
  function refusing({ verdict, from, to, routes }: Schema<"RequestExplanation">) {
    if (verdict === "OutOfScope") return from.spiffeId ? [to] : [];
    const backends = routes.flatMap((it) => it.backends);
    return backends.filter((it) => it.endpoints.some((group) => group.verdict === "Denied")).map((it) => it.service);
  }
</script>

<Dialog title="Explain a request" wide onclose={() => route.set(CLOSED)}>
  {#if proposal}
    {#await import("./ProposedPermission.svelte") then { default: ProposedPermission }}
      <ProposedPermission
        write={proposal}
        onsaved={(revision) => ([saved, proposal] = [revision, undefined])}
        oncancel={() => (proposal = undefined)}
      />
    {:catch error}
      <Failure {error} />
    {/await}
  {:else}
    <form class="row" {onsubmit}>
      {#each FIELDS as { label, ...field }}
        <label class={field.name}>
          <small class="muted">{label}</small>
          <input {...field} value={route.get(field.name)} spellcheck="false" />
        </label>
      {/each}
      <label>
        <small class="muted">Headers, one a line</small>
        <textarea name="headers" rows="1" placeholder="name: value" value={route.get("headers")}></textarea>
      </label>
      <button>Explain</button>
    </form>
    {#if saved !== undefined}
      <Notice tone="info" title="The permission is saved">
        <a href={links.change(saved)} {@attach (link) => link.focus()}>See which proxies have it, or roll it back</a>
      </Notice>
    {/if}
    <Loaded query={explanation}>
      {#snippet children(explanation)}
        {#if explanation}
          <RequestSteps {explanation}>
            {#each refusing(explanation).filter(({ kri }) => kri.startsWith("kri_")) as to}
              <Remedy from={explanation.from} {to} {request} onpropose={(write) => (proposal = write)} />
            {/each}
          </RequestSteps>
          <p>
            <Command
              command={kumactl(["explain", "request"], {
                ...request,
                from: request.from || explanation.from.kri,
                to: explanation.to.name,
              })}
            />
          </p>
        {:else if request.to}
          <p>Enter the caller, or a URL such as <code>https://shop.example.com/cart</code>.</p>
        {/if}
      {/snippet}
    </Loaded>
    <small class="muted">
      No request is sent. The answer comes from the configuration of the proxies, and from the calls that they report.
    </small>
  {/if}
</Dialog>

<style>
  form {
    align-items: end;
  }
  label {
    display: grid;
    flex: 1 1 130px;
  }
  .to {
    flex-basis: 220px;
  }
  .method {
    flex: 0 1 80px;
  }
  input,
  textarea {
    width: 100%;
    resize: vertical;
  }
</style>
