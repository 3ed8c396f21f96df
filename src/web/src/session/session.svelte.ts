// What all pages share: the user and their permissions, the kinds, and the selected mesh.

import { api, data, type Schema } from "../api/client";
import { live } from "../api/live.svelte";
import { query, type Query } from "../api/query.svelte";
import { mayLeave, route } from "../routing/route.svelte";
import { config } from "./config";
import { credentials } from "./credentials.svelte";
import { stored } from "./storage";

/** The largest page of the API. Further meshes are reached by their address or through the search. */
const MAX_MESHES = 1000;

const lastMesh = stored("sessionStorage", "mesh");

async function load(signal: AbortSignal) {
  const [access, kinds, meshes] = await Promise.all([
    data(api.GET("/_access", { signal })),
    data(api.GET("/_resources", { signal })),
    data(api.GET("/meshes", { params: { query: { size: MAX_MESHES } }, signal })),
  ]);
  return { access, kinds: kinds.resources, meshes: meshes.items.map((mesh) => mesh.name) };
}

class Session {
  #query = $state.raw<Query<Awaited<ReturnType<typeof load>>>>();

  readonly mode = config.mode;
  readonly kubernetes = config.environment === "kubernetes";
  /** Whether the dialog for signing in is open. */
  signingIn = $state(false);
  kinds = $derived(this.#query?.data?.kinds ?? []);
  meshes = $derived(this.#query?.data?.meshes ?? []);
  /** The mesh in the address, or else the last one that was in it. */
  mesh = $derived(
    route.param("mesh") ||
      route.get("mesh") ||
      ([lastMesh.get(), "default", ...this.meshes].find((name) => this.meshes.includes(name)) ?? "default"),
  );

  /** Called by the root component, which shows no page until the returned query has data. */
  start() {
    void live.connect();
    $effect(() => {
      if (this.meshes.includes(this.mesh)) lastMesh.set(this.mesh);
    });
    return (this.#query = query(load, { kinds: ["Mesh"] }));
  }

  /** Who the user is, and what they may do. */
  get access(): Schema<"UserAccess"> {
    if (!this.#query?.data) throw new Error("the session is not loaded");
    return this.#query.data.access;
  }

  kind(name: string): Schema<"ResourceType"> | undefined {
    return this.kinds.find((kind) => kind.name === name);
  }

  /** "preview" is the permission to write, even if the kind is read-only here, as it is on Kubernetes. */
  may(verb: "read" | "write" | "preview", kind: string): boolean {
    return this.access[verb].includes(kind);
  }

  /** Keeps the current page and its state. Throws `ApiError` if the token is not valid. */
  async signIn(token: string) {
    await data(api.GET("/_access", { headers: { authorization: `Bearer ${token}` } }));
    credentials.token.set(token);
    credentials.rejected = false;
    this.signingIn = false;
    void live.connect();
  }

  /** Reloads the page, so that nothing remains of what the user could see. */
  signOut() {
    if (!mayLeave()) return;
    credentials.token.set("");
    stored("sessionStorage", "drafts").set("");
    location.reload();
  }
}

export const session = new Session();
