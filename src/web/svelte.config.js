// Options of the Svelte compiler, for Vite and svelte-check.

export default {
  compilerOptions: {
    runes: true,
    // The default depends on the path of the file.
    cssHash: ({ hash, css }) => `s-${hash(css)}`,
  },
};
