// Writes src/api/schema.d.ts from the OpenAPI document of the kuma-cp in $KUMA_PROGRAMS.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout } from "node:timers/promises";
import openapiTS, { astToString } from "openapi-typescript";

const SERVERS = [
  "API_SERVER_HTTP",
  "API_SERVER_HTTPS",
  "DP_SERVER",
  "DIAGNOSTICS_SERVER",
  "MONITORING_ASSIGNMENT_SERVER",
  "INTER_CP_SERVER",
];

async function freePorts() {
  const sockets = SERVERS.map(() => createServer().listen(0));
  await Promise.all(sockets.map((socket) => once(socket, "listening")));
  const ports = SERVERS.map((name, index) => [`KUMA_${name}_PORT`, sockets[index].address().port]);
  await Promise.all(sockets.map((socket) => once(socket.close(), "close")));
  return Object.fromEntries(ports);
}

const home = await mkdtemp(join(tmpdir(), "kuma-web-types-"));
const env = { ...(await freePorts()), HOME: home, KUMA_STORE_TYPE: "memory" };
const program = resolve(process.env.KUMA_PROGRAMS ?? "../../target/debug", "kuma-cp");
const controlPlane = spawn(program, ["run", "--log-level=off"], { env, stdio: "inherit", timeout: 120_000 });
const exited = once(controlPlane, "exit");
try {
  let response;
  while (!response?.ok) {
    if (controlPlane.exitCode !== null || controlPlane.signalCode) throw new Error(`${program} did not start`);
    await setTimeout(50);
    response = await fetch(`http://127.0.0.1:${env.KUMA_API_SERVER_HTTP_PORT}/openapi.json`).catch(() => undefined);
  }
  const types = await openapiTS(await response.json(), { defaultNonNullable: false });
  await writeFile("src/api/schema.d.ts", astToString(types));
} finally {
  controlPlane.kill("SIGKILL");
  await exited;
  await rm(home, { recursive: true });
}
