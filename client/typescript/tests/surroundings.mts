// Real nodes for the tests, and programs in processes of their own.
import { type ChildProcess, execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { Executor } from "belfry-sdk";

/** A file of the package. The tests run from build/tests. */
export const own = (path: string) => fileURLToPath(new URL(`../../${path}`, import.meta.url));
export const BELFRY = execFileSync(own("../../tests/harness/belfry.sh"), { encoding: "utf8" }).trim();
export const exec = promisify(execFile);
export const QUIET = { info: () => undefined, warn: () => undefined, error: () => undefined };

// Settings of the user's own cluster do not reach the tests.
for (const name of Object.keys(process.env)) if (/^BELFRY_(?!TEST_)/.test(name)) Reflect.deleteProperty(process.env, name);

export const folder = mkdtempSync(join(tmpdir(), "belfry-typescript-"));
const children: ChildProcess[] = [];
process.on("SIGTERM", () => process.exit(1)).on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
});

/** Waits until something is so. */
export async function until<T>(what: string, look: () => T | Promise<T>): Promise<NonNullable<T>> {
  for (const deadline = performance.now() + 60_000; performance.now() < deadline; ) {
    const found = await look();
    if (found) return found;
    await sleep(20);
  }
  throw new Error(`it never came true that ${what}`);
}

/** Starts a program of the package. `exit` is its exit code. */
export function start(file: string, env: Record<string, string>) {
  const child = spawn(process.execPath, [own(`build/${file}`)], {
    env: { ...process.env, ...env },
    stdio: ["ignore", "ignore", 2],
  });
  children.push(child);
  return { child, exit: once(child, "exit").then(([code]) => code as number | null) };
}

/** Runs an executor until the test ends. */
export function serve(t: TestContext, executor: Executor): void {
  const running = executor.run({ signals: false });
  t.after(() => Promise.all([executor.stop(), running]));
}

/** The loopback address of this process. */
export const HOST = [127, 128 | (process.pid >> 16), (process.pid >> 8) & 255, process.pid & 255].join(".");

/**
 * Reserves ports for servers until this process ends: see tests/harness/rust/port.rs.
 * Node cannot bind without listening, so an accepted connection holds each port.
 */
export function reserveAddresses(count: number): Promise<string[]> {
  const reserve = async () => {
    const server = createServer((holder) => holder.unref()).listen(0, HOST);
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    connect(port, HOST).unref();
    await once(server, "connection");
    server.close();
    return `${HOST}:${port}`;
  };
  return Promise.all(Array.from({ length: count }, reserve));
}

export class Cluster {
  readonly folder = mkdtempSync(join(folder, "cluster-"));
  readonly endpoints: string;
  readonly #processes = new Map<number, ChildProcess>();

  /** `addresses` has three for each node. */
  private constructor(private readonly addresses: string[], private readonly hasKey: boolean) {
    this.endpoints = addresses.filter((_, index) => index % 3 === 0).join();
  }

  /** `settings` is more text for the configuration. */
  static async start(nodes: number, { hasKey = false, settings = "" } = {}): Promise<Cluster> {
    const cluster = new Cluster(await reserveAddresses(3 * nodes), hasKey);
    const ids = Array.from({ length: nodes }, (_, index) => index + 1);
    const members = ids.map((id) => `{ id = ${id}, api = "${cluster.#address(id, 0)}", peer = "${cluster.#address(id, 1)}" }`);
    const security = hasKey ? '[security]\nkey_file = "cluster.key"\n' : "";
    const config = `[cluster]\nbootstrap = true\nmembers = [${members.join()}]\n${security}${settings}`;
    writeFileSync(join(cluster.folder, "cluster.toml"), config);
    await exec(BELFRY, ["key", "new", "cluster.key"], { cwd: cluster.folder });
    for (const id of ids) cluster.startNode(id);
    await cluster.command("schedule", "list");
    return cluster;
  }

  startNode(id: number): void {
    const listen = ["api", "peer", "admin"].map((kind, index) => `--set=listen.${kind}=${this.#address(id, index)}`);
    const flags = ["node", "--config=cluster.toml", `--id=${id}`, `--data=${id}`, "--set=listen.web=", ...listen];
    const log = openSync(join(this.folder, `${id}.log`), "a");
    const child = spawn(BELFRY, flags, { cwd: this.folder, stdio: ["ignore", log, log] });
    child.unref();
    children.push(child);
    this.#processes.set(id, child);
  }

  async kill(id: number): Promise<void> {
    const child = this.#processes.get(id) as ChildProcess;
    child.ref();
    child.kill("SIGKILL");
    await once(child, "exit");
  }

  signal(id: number, signal: NodeJS.Signals): void {
    this.#processes.get(id)?.kill(signal);
  }

  /** The output of a command, once the cluster can carry it out. */
  async command(...words: string[]): Promise<string> {
    const flags = ["--endpoint", this.endpoints, ...(this.hasKey ? ["--key-file", "cluster.key"] : []), ...words];
    const attempt = () => exec(BELFRY, flags, { cwd: this.folder }).catch(() => undefined);
    return (await until(`belfry ${words.join(" ")} succeeds`, attempt)).stdout;
  }

  /** A token of an account with these flags. */
  async token(account: string, ...rights: string[]): Promise<string> {
    await this.command("account", "set", account, ...rights);
    return this.command("account", "token", account);
  }

  #address(id: number, kind: number): string {
    return this.addresses[3 * (id - 1) + kind] ?? "";
  }
}
