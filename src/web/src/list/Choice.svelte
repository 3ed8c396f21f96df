<!-- @component Filters a list by a query parameter. Its choices are `values`, or the <option>s in the children. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import { route } from "../routing/route.svelte";

  /** `all` names the choice without a filter. */
  let {
    label,
    param,
    all,
    values,
    children,
  }: { label: string; param: string; all: string; values?: string[]; children?: Snippet } = $props();
  const value = $derived(route.get(param));
</script>

<select aria-label={label} {value} onchange={(event) => route.set({ [param]: event.currentTarget.value, offset: "" })}>
  <option value="">{all}</option>
  {#each new Set(values?.concat(value).filter(Boolean)) as name (name)}<option>{name}</option>{/each}
  {@render children?.()}
</select>
