// Runs a kuma-cp on free ports, for the generation of types and for tests.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout } from "node:timers/promises";

const SERVERS = [
  "API_SERVER_HTTP",
  "API_SERVER_HTTPS",
  "DP_SERVER",
  "DIAGNOSTICS_SERVER",
  "MONITORING_ASSIGNMENT_SERVER",
  "INTER_CP_SERVER",
];
/** A control plane that hangs or was forgotten is ended after this time. */
const LIFETIME_MS = 180_000;

// Below the range that the kernel gives to outgoing connections.
let nextPort = 10_000 + (process.pid % 90) * 100;

/** @param {string} name */
export function program(name) {
  return resolve(process.env.KUMA_PROGRAMS ?? "../../target/debug", name);
}

/** @returns {Promise<number>} */
export async function freePort() {
  const port = nextPort++;
  const socket = createServer().listen(port);
  if (!(await once(socket, "listening").catch(() => false))) return freePort();
  await once(socket.close(), "close");
  return port;
}

/**
 * Returns when its API answers. `kill` also removes its data.
 * @param {Record<string, string>} settings environment variables
 * @param {string[]} flags of `kuma-cp run`
 */
export async function startControlPlane(settings, flags = ["--log-level=off"]) {
  const home = await mkdtemp(join(tmpdir(), "kuma-web-"));
  /** @type {Record<string, string>} */
  const env = { KUMA_DEFAULTS_PLAINTEXT_MESHES: "true", ...settings, HOME: home };
  for (const server of SERVERS) env[`KUMA_${server}_PORT`] ??= String(await freePort());
  const child = spawn(program("kuma-cp"), ["run", ...flags], { env, stdio: "inherit", timeout: LIFETIME_MS });
  const removed = once(child, "exit").finally(() => rm(home, { recursive: true }));
  const api = `http://127.0.0.1:${env.KUMA_API_SERVER_HTTP_PORT}`;
  while (!(await fetch(`${api}/meshes/default`).catch(() => undefined))?.ok) {
    if (await Promise.race([removed, setTimeout(50)])) throw new Error("kuma-cp has exited");
  }
  async function kill() {
    child.kill("SIGKILL");
    await removed;
  }
  return { api, pid: child.pid, kill };
}
