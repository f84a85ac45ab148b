// The NestJS service of the tests in this folder.
// VERSION chooses among its versions: 1 to 3 declare with their number, and in 4 and 5 the executor declares.
import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Controller, Get, HttpCode, Module, ServiceUnavailableException } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { Client, Executor, type Run, schedule } from "belfry-sdk";

const { WITNESS = "", SOCKET = "", TENANTS = "", REPORT_EVERY = "1", CRASH } = process.env;
const version = Number(process.env.VERSION);
const executor = new Executor({ slots: 32 });
const cities = { items: ["berlin", "lyon"] };
const tenants = { items: TENANTS.split(" ") };
const overlap = "buffer-all";
let seed = Number(process.env.BELFRY_TEST_SEED ?? "1");

/** Stands in for `Math.random`, which takes no seed. The constants are those of Numerical Recipes. */
function random(): number {
  seed = (seed * 1_664_525 + 1_013_904_223) % 2 ** 32;
  return seed / 2 ** 32;
}

function handler(name: string, work: string) {
  return executor.handler(name, async ({ item = "", windowStart, nominalTime, payload }: Run) => {
    const text: unknown = JSON.parse(new TextDecoder().decode(payload) || '""');
    const facts = [work, item, windowStart.getTime() / 1000, nominalTime.getTime() / 1000, version, text];
    // The run waits for a database that the process never gets.
    if (CRASH) await sleep(3_600_000);
    appendFileSync(WITNESS, `${JSON.stringify(["began", ...facts])}\n`);
    await sleep(100 + random() * 1100);
    appendFileSync(WITNESS, `${JSON.stringify(["ended", ...facts])}\n`);
  });
}

function numberedSet() {
  const every = "1s";
  const payments = version === 1
    ? schedule("pay", { every, overlap, handler: handler("pay", "pay") })
    : schedule("payments", { every, overlap, handler: handler("charge", "pay"), formerly: "pay" });
  const report = version < 3
    ? schedule("report", { every, handler: handler("report", "report"), each: cities, retries: 3 })
    : schedule("report", { every, handler: handler("report", "report"), each: { items: ["berlin"] } });
  return [payments, report, schedule("load", { every, handler: handler("load", "load"), each: tenants })];
}

function runningSet() {
  // A process that crashes loses its runs. Without `onUnknown` a person would have to settle them.
  const retries = { retries: 50, retryBackoff: "1s", retryMaxBackoff: "1s" } as const;
  const common = { every: "1s", owes: "latest", onUnknown: "retry", lease: "15s", ...retries } as const;
  const [every, payload] = [Number(REPORT_EVERY), version === 4 ? "csv" : "pdf"];
  const kept = [
    schedule("report", { ...common, every: `${every}s`, handler: handler("report", "report"), payload, each: cities }),
    schedule("load", { ...common, handler: handler("load", "load"), each: tenants }),
  ];
  if (version === 4) {
    const pay = schedule("pay", { ...common, every: "3s", overlap, handler: handler("pay", "pay") });
    return [...kept, pay, schedule("cleanup", { ...common, handler: handler("cleanup", "cleanup") })];
  }
  const payments = schedule("payments", { ...common, every: "3s", overlap, handler: handler("charge", "pay"), formerly: "pay" });
  return [...kept, payments, schedule("digest", { ...common, handler: handler("digest", "digest") })];
}

function crash(): never {
  appendFileSync(`${WITNESS}.crashes`, `${CRASH}\n`);
  process.exit(1);
}

@Controller()
class Probes {
  @Get("ready")
  @HttpCode(204)
  ready(): void {
    if (!executor.isConnected()) throw new ServiceUnavailableException();
  }
}

@Module({ controllers: [Probes] })
class AppModule {
  async onApplicationBootstrap(): Promise<void> {
    if (version <= 3) await new Client({ timeout: "40s" }).declare("billing", numberedSet(), { version });
    else executor.declare("billing", runningSet(), { remove: version === 5 ? ["cleanup"] : [] });
    if (CRASH === "unconnected") crash();
    void executor.run({ signals: false });
    if (CRASH === "connected") {
      while (!executor.isConnected()) await sleep(50);
      await sleep(200 + random() * 800);
      crash();
    }
  }

  async onModuleDestroy(): Promise<void> {
    await executor.stop();
  }
}

const app = await NestFactory.create(AppModule);
await app.enableShutdownHooks().listen(SOCKET);
