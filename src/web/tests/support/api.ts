// The REST API as the administrator. Resources are restored after each test.

import { test } from "@playwright/test";
import { spawnSync } from "node:child_process";
import { program } from "../../scripts/control-plane.js";

export class TestApi {
  /** By path; undefined for a resource that did not exist. */
  #originals = new Map<string, object | undefined>();

  constructor(readonly url: string) {}

  async get<Body>(path: string): Promise<Body> {
    return (await this.#send("GET", path)).json();
  }

  /** Is not undone. */
  post(path: string, body: object): Promise<Response> {
    return this.#send("POST", path, body);
  }

  async put(path: string, resource: object): Promise<Response> {
    await this.restoreLater(path);
    return this.#send("PUT", path, resource);
  }

  async delete(path: string): Promise<Response> {
    await this.restoreLater(path);
    return this.#send("DELETE", path);
  }

  /** The token of a user who has a role in the mesh `default`. */
  async issueToken(name: string, role: string): Promise<string> {
    const binding = { subjects: [{ type: "User", name }], roles: [role], meshes: ["default"] };
    await this.put(`/access-role-bindings/${name}`, { type: "AccessRoleBinding", name, ...binding });
    return (await this.post("/tokens/user", { name, validFor: "1h" })).text();
  }

  /** Returns the output. Writes are not undone. */
  kumactl(...args: string[]): string {
    const { status, stdout, stderr } = this.tryKumactl(...args);
    if (status !== 0) throw new Error(`kumactl ${args.join(" ")}: ${stdout}${stderr}`);
    return stdout;
  }

  /** The same for a command that may fail. */
  tryKumactl(...args: string[]) {
    const config = `--config-file=${test.info().outputPath("kumactl.yaml")}`;
    const run = (...args: string[]) => spawnSync(program("kumactl"), [config, ...args], { encoding: "utf8" });
    run("config", "control-planes", "add", "--overwrite", "--name=test", `--address=${this.url}`);
    return run(...args);
  }

  /** Call it before the browser writes the resource. */
  async restoreLater(path: string) {
    if (!this.#originals.has(path)) this.#originals.set(path, await this.#find(path));
  }

  async restore() {
    for (const [path, original] of [...this.#originals].reverse()) {
      if (original) await this.#send("PUT", path, original);
      else if (await this.#find(path)) await this.#send("DELETE", `${path}?cascade=true`);
    }
  }

  async #find(path: string): Promise<object | undefined> {
    const response = await fetch(this.url + path);
    return response.status === 404 ? undefined : response.json();
  }

  async #send(method: string, path: string, body?: object): Promise<Response> {
    const headers = { "content-type": "application/json" };
    const response = await fetch(this.url + path, { method, headers, body: JSON.stringify(body) });
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`);
    return response;
  }
}
