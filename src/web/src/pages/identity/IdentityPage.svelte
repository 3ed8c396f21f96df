<!-- @component The certificates, tokens and trust domains of a mesh. -->
<script lang="ts">
  import { api, data } from "../../api/client";
  import { query } from "../../api/query.svelte";
  import Answer from "../../components/Answer.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Notice from "../../components/Notice.svelte";
  import PageHeader from "../../components/PageHeader.svelte";
  import Unanswered from "../../components/Unanswered.svelte";
  import { links } from "../../routing/links";
  import { session } from "../../session/session.svelte";
  import { count } from "../../text/format";
  import { kumactl } from "../../text/kumactl";
  import Prose from "../../text/Prose.svelte";
  import Credentials from "./Credentials.svelte";
  import Rotations from "./Rotations.svelte";
  import TrustDomains from "./TrustDomains.svelte";

  const mesh = session.mesh;
  const identity = query(
    (signal) => data(api.GET("/meshes/{mesh}/_identity", { params: { path: { mesh } }, signal })),
    { kinds: ["MeshIdentity", "MeshTrust", "ZoneInsight"], proxies: true, everyMs: 5000 },
  );
</script>

<PageHeader
  title="Identity"
  question="What expires when, and who trusts whom?"
  command={kumactl(["inspect", "identity"])}
>
  <a class="button" href={links.policies({ kind: "MeshIdentity" })}>MeshIdentities</a>
</PageHeader>

<Loaded query={identity}>
  {#snippet children(report)}
    <Answer {...report.verdict}><Prose text={report.verdict.detail} /></Answer>
    <Unanswered unknown={report.unknown} />
    {#each report.faults as { first, total, warning } (first.reason)}
      <Notice tone={warning ? "warn" : "bad"} title={first.reason}>
        <p><Prose text={first.message} /></p>
        <p class="row">
          {#each first.origins as origin}<a href={links.resource(origin)}>{origin.type} {origin.name}</a>{/each}
          {#if total > 1}<a href={links.now()}>{count(total - 1)} more</a>{/if}
        </p>
      </Notice>
    {/each}
    <Credentials credentials={report.credentials} />
    <TrustDomains domains={report.trustDomains} />
    {#if session.access.manageReplicas}<Rotations />{/if}
  {/snippet}
</Loaded>
