// A service with the handler of examples/handlers.mts. The test is its mailer: it witnesses each run, and holds it by not
// answering.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "belfry-sdk";
import { type Cluster, HOST, own, reserveAddresses, until } from "./surroundings.mjs";

export class Service {
  /** The output of all its processes. */
  log = "";

  private constructor(
    private readonly t: TestContext,
    private readonly client: Client,
    private readonly requests: ServerResponse[],
    private readonly address: string,
    readonly env: NodeJS.ProcessEnv,
  ) {}

  static async prepare(t: TestContext, { endpoints }: Cluster): Promise<Service> {
    const requests: ServerResponse[] = [];
    const mailer = createServer((_, response) => requests.push(response)).listen(0, "127.0.0.1");
    await once(mailer, "listening");
    t.after(() => { mailer.close().closeAllConnections(); });
    const namespace = `shop-${randomUUID()}`;
    const [address = ""] = await reserveAddresses(1);
    return new Service(t, new Client({ endpoints, namespace }), requests, address, {
      ...process.env,
      BELFRY_ENDPOINT: endpoints,
      BELFRY_NAMESPACE: namespace,
      MAILER: `http://127.0.0.1:${(mailer.address() as AddressInfo).port}`,
      HOST,
      PORT: address.split(":")[1],
    });
  }

  /** Starts Node.js with these arguments. `end` is its exit code, or the signal that ended it. */
  start(args: string[], cwd = own("")) {
    const child = spawn(process.execPath, args, { cwd, env: this.env });
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => { this.log += String(data); });
    this.t.after(() => child.kill("SIGKILL"));
    return { child, end: once(child, "close").then(([code, signal]) => (code ?? signal) as number | string) };
  }

  async ready(): Promise<void> {
    await this.#until("it is ready", () => fetch(`http://${this.address}/ready`).then(({ ok }) => ok, () => false));
  }

  async says(text: string): Promise<void> {
    await this.#until(`it says "${text}"`, () => this.log.includes(text));
  }

  /** Starts a run, and holds it in its request. `finish` lets it go on, and expects one request and a success. */
  async hold() {
    await this.#until("it has declared its schedule", () => this.client.findSchedule("digest"));
    // Its own run would be one more request.
    await this.client.pause("digest", "a test counts the requests");
    const index = this.requests.length;
    const schedule = `digest-${index}`;
    await this.client.ensure(schedule, { handler: "digest" });
    const { name } = await this.client.trigger(schedule);
    const response = await this.#until("the run has begun", () => this.requests[index]);
    const finish = async () => {
      response.end();
      assert.equal((await this.client.wait(name, { timeout: "1m" })).state, "SUCCEEDED", this.log);
      assert.equal(this.requests.length, index + 1);
    };
    return { name, finish };
  }

  /** Sends SIGTERM during a run, which goes on for `lastsMs` and must succeed. Returns the end of the process. */
  async drains(args: string[], { cwd = own(""), lastsMs = 200 } = {}): Promise<number | string> {
    const { child, end } = this.start(args, cwd);
    await this.ready();
    const run = await this.hold();
    child.kill("SIGTERM");
    await this.says(`stopping: waiting for run ${run.name}`);
    await sleep(lastsMs);
    await run.finish();
    await this.#until("it exits", () => child.exitCode !== null || child.signalCode !== null);
    await end;
    assert.deepEqual(this.abandoned(), []);
    return end;
  }

  /** The runs that the log calls abandoned. */
  abandoned(): string[] {
    return this.log.match(/\S+(?= is abandoned)/g) ?? [];
  }

  async #until<T>(what: string, look: () => T | Promise<T>): Promise<NonNullable<T>> {
    try {
      return await until(what, look);
    } catch (error) {
      this.t.diagnostic(this.log);
      throw error;
    }
  }
}
