// Builds `dist`, which kuma-cp embeds. The same sources give the same bytes in any directory.

import { svelte } from "@sveltejs/vite-plugin-svelte";
import { defineConfig } from "vite";

export default defineConfig({
  // The control plane adds <base href> to the page, because its path is a setting.
  base: "./",
  plugins: [svelte()],
  build: {
    // The Content-Security-Policy allows no data: URLs.
    assetsInlineLimit: 0,
    cssCodeSplit: false,
    license: { fileName: "licenses.txt" },
    modulePreload: { polyfill: false },
    reportCompressedSize: false,
    rolldownOptions: {
      // One file for what all pages use, instead of dozens that wait for six connections.
      output: {
        codeSplitting: {
          groups: [{ name: "shared", test: /node_modules\/svelte\/|web\/src\/(api|components|list|text)\// }],
        },
      },
    },
  },
});
