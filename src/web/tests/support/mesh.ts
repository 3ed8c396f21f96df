// Runs the quickstart: control planes, Envoys and traffic between them.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { program } from "../../scripts/control-plane.js";

export interface Mesh {
  /** The address of the web interface. */
  web: string;
  /** The API of the same control plane. */
  api: string;
  controlPlanes: { name: string; api: string; pid: number }[];
  /** The URLs by which client and then orders call backend, and that of the gateway. */
  calls: string[];
}

/** Starts a mesh for the duration of `use`, unless $KUMA_QUICKSTART_OUTPUT names the output of a running one. */
export async function withMesh(zones: boolean, use: (mesh: Mesh) => Promise<void>) {
  const file = process.env.KUMA_QUICKSTART_OUTPUT;
  if (file) {
    const mesh = parseOutput(readFileSync(file, "utf8"));
    if (!mesh) throw new Error(`${file} has no line "Web interface" yet`);
    return use(mesh);
  }
  const quickstart = spawn(program("quickstart"), zones ? ["--zones=2"] : [], { stdio: ["ignore", "pipe", "inherit"] });
  const exited = once(quickstart, "exit");
  process.once("exit", () => quickstart.kill("SIGINT"));
  const ready = new Promise<Mesh>((resolve, reject) => {
    let output = "";
    quickstart.stdout.on("data", (chunk) => {
      const mesh = parseOutput((output += chunk));
      if (mesh) resolve(mesh);
    });
    exited.then(() => reject(new Error(`the quickstart exited:\n${output}`)), reject);
  });
  await use(await ready);
  quickstart.kill("SIGINT");
  await exited;
}

/** Freezes a control plane during `body`. Like a machine that lost power, it closes no connection. */
export async function whileFrozen(controlPlane: { pid?: number } | undefined, body: () => Promise<void>) {
  if (!controlPlane?.pid) throw new Error("no such control plane");
  process.kill(controlPlane.pid, "SIGSTOP");
  try {
    await body();
  } finally {
    process.kill(controlPlane.pid, "SIGCONT");
  }
}

function parseOutput(output: string): Mesh | undefined {
  const web = /^Web interface: (\S+)\n/m.exec(output)?.[1];
  const lines = [...output.matchAll(/^Control plane (.+): (\S+), process (\d+)$/gm)];
  const controlPlanes = lines.map(([, name = "", api = "", pid]) => ({ name, api, pid: Number(pid) }));
  const calls = output.match(/(?<=curl )\S+/g) ?? [];
  return web ? { web, api: new URL(web).origin, controlPlanes, calls } : undefined;
}
