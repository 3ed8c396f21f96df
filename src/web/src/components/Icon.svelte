<!-- @component A decorative icon in the color of the text. Each tone has one. -->
<script lang="ts" module>
  const CIRCLE = "M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0";
  const PATHS = {
    ok: `${CIRCLE}M8 12.5l3 3 5-6`,
    warn: "M12 3 2 20h20zM12 10v4M12 17v.1",
    bad: `${CIRCLE}M9 9l6 6M15 9l-6 6`,
    info: `${CIRCLE}M12 11v5M12 8v.1`,
    neutral: `${CIRCLE}M8 12h8`,
    now: "M2 12h5l3-8 4 16 3-8h5",
    findings: "M6 17V11a6 6 0 0 1 12 0v6l2 2H4zM10 22h4",
    changes: `${CIRCLE}M12 7v5l3 2`,
    services: "M3 9h6v6H3zM15 3h6v6h-6zM15 15h6v6h-6zM9 11l6-5M9 13l6 5",
    proxies: "M12 2l9 5v10l-9 5-9-5V7zM3 7l9 5 9-5M12 12v10",
    policies: "M5 3h10l4 4v14H5zM9 11h6M9 16h6",
    identity: "M12 3l8 3v6c0 4-3 7-8 9-5-2-8-5-8-9V6z",
    zones: `${CIRCLE}h18M12 3c-5 5-5 13 0 18 5-5 5-13 0-18`,
    "control-plane": "M3 4h18v6H3zM3 14h18v6H3zM7 7h.1M7 17h.1",
    search: "M4 11a7 7 0 1 0 14 0 7 7 0 1 0-14 0M16 16l5 5",
    copy: "M9 9h12v12H9zM5 15H3V3h12v2",
    check: "M4 13l5 5L20 6",
    close: "M6 6l12 12M18 6 6 18",
    plus: "M12 5v14M5 12h14",
    menu: "M4 6h16M4 12h16M4 18h16",
    arrow: "M4 12h16M14 6l6 6-6 6",
    external: "M10 5H4v15h15v-6M14 3h7v7M21 3 11 13",
  };
</script>

<script lang="ts">
  let { name, size = 16 }: { name: keyof typeof PATHS; size?: number } = $props();
</script>

<svg viewBox="0 0 24 24" width={size} height={size} aria-hidden="true"><path d={PATHS[name]} /></svg>

<style>
  svg {
    flex: none;
    fill: none;
    stroke: currentColor;
    stroke-width: 1.8;
    stroke-linecap: round;
    stroke-linejoin: round;
    vertical-align: middle;
  }
</style>
