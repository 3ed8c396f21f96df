// Starts the web interface.

import "./design/tokens.css";
import "./design/elements.css";
import "./design/classes.css";

import { mount } from "svelte";
import App from "./layout/App.svelte";
import { sso } from "./session/sso.svelte";

void sso.finish().then(() => mount(App, { target: document.body }));
