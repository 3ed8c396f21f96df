// CodeMirror for YAML. Tab is not bound, so it leaves the editor; Ctrl-] and Ctrl-[ indent.

import { autocompletion, type CompletionSource } from "@codemirror/autocomplete";
import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { yaml } from "@codemirror/lang-yaml";
import { HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { setDiagnostics } from "@codemirror/lint";
import { Transaction } from "@codemirror/state";
import { EditorView, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import type { FieldSchema } from "../manifest/field-schema";
import type { TextError } from "../manifest/yaml-text";
import { suggest } from "./completion";

const COLORS = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--accent)" },
  { tag: tags.comment, color: "var(--muted)", fontStyle: "italic" },
]);

const THEME = EditorView.theme({
  "&": { height: "100%", fontSize: "0.78125rem" },
  "&.cm-focused": { outline: "2px solid var(--accent)" },
  ".cm-scroller": { fontFamily: "var(--mono)", lineHeight: "1.65" },
  ".cm-content": { padding: "10px 0", caretColor: "var(--text)" },
  ".cm-gutters": { padding: "0 6px", border: "none", background: "var(--surface)", color: "var(--muted)" },
  ".cm-tooltip": { border: "1px solid var(--border-strong)", borderRadius: "4px", background: "var(--surface)" },
  ".cm-tooltip-autocomplete ul li[aria-selected]": { background: "var(--accent)", color: "var(--on-accent)" },
  ".cm-lintRange-error": { background: "var(--bad-soft)", textDecoration: "underline wavy var(--bad)" },
});

export class YamlView {
  #view: EditorView;

  constructor(host: HTMLElement, text: string, schema: () => FieldSchema, onchange: (text: string) => void) {
    const complete: CompletionSource = ({ state, pos }) => suggest(schema(), state.doc.toString(), pos);
    // In a shadow root, CodeMirror uses constructed style sheets, which the Content-Security-Policy allows.
    const root = host.attachShadow({ mode: "open" });
    const extensions = [
      [lineNumbers(), history(), yaml(), syntaxHighlighting(COLORS), THEME, EditorView.lineWrapping],
      autocompletion({
        override: [complete],
        icons: false,
        interactionDelay: 0,
        activateOnCompletion: ({ apply }) => String(apply).includes(":"),
      }),
      keymap.of([...defaultKeymap.filter(({ key }) => key !== "Mod-Enter"), ...historyKeymap]),
      EditorView.contentAttributes.of({ "aria-label": "YAML", tabindex: "0" }),
      EditorView.updateListener.of(({ docChanged, state, transactions }) => {
        if (docChanged && !transactions.some((it) => it.annotation(Transaction.remote))) onchange(state.doc.toString());
      }),
    ];
    this.#view = new EditorView({ doc: text, parent: root, root, extensions });
  }

  /** Replaces only the part that differs, so that the cursor and the scroll position stay. */
  setText(text: string) {
    const old = this.#view.state.doc.toString();
    if (old === text) return;
    let [from, to, end] = [0, old.length, text.length];
    while (old[from] === text[from]) from++;
    while (to > from && end > from && old[to - 1] === text[end - 1]) [to, end] = [to - 1, end - 1];
    this.#view.dispatch({
      changes: { from, to, insert: text.slice(from, end) },
      annotations: Transaction.remote.of(true),
    });
  }

  setErrors(errors: TextError[]) {
    const diagnostics = errors.map(({ from, to, message }) => ({
      from: this.#within(from),
      to: this.#within(to),
      message,
      severity: "error" as const,
    }));
    this.#view.dispatch(setDiagnostics(this.#view.state, diagnostics));
  }

  select({ from, to }: TextError) {
    this.#view.dispatch({ selection: { anchor: this.#within(from), head: this.#within(to) }, scrollIntoView: true });
    this.#view.focus();
  }

  destroy() {
    this.#view.destroy();
  }

  #within(position: number): number {
    return Math.min(position, this.#view.state.doc.length);
  }
}
