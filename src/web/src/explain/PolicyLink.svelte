<!-- @component A link to a policy, with the field that is meant. -->
<script lang="ts">
  import type { Schema } from "../api/client";
  import { links } from "../routing/links";

  let { policy }: { policy: Schema<"PolicyField"> } = $props();
</script>

<a href={links.kri(policy.kri)} title={policy.kind}>{policy.name}</a>
<code class="muted">{policy.field}</code>
