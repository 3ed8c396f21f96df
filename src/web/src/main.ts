// Starts the web interface.

import "./design/tokens.css";
import "./design/elements.css";
import "./design/classes.css";

import { mount } from "svelte";
import App from "./layout/App.svelte";

mount(App, { target: document.body });
