// The NestJS service of test_rollout.py. VERSION chooses among its three versions.
import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Controller, Get, HttpCode, Module, ServiceUnavailableException } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { Client, Executor, type Run, schedule } from "belfry-sdk";

const { WITNESS = "", SOCKET = "", TENANTS = "" } = process.env;
const version = Number(process.env.VERSION);
const executor = new Executor({ slots: 32, ownNamespace: true });

function handler(name: string, work: string) {
  return executor.handler(name, async ({ item = "", windowStart, nominalTime }: Run) => {
    const facts = [work, item, windowStart.getTime() / 1000, nominalTime.getTime() / 1000, version];
    appendFileSync(WITNESS, `${JSON.stringify(["began", ...facts])}\n`);
    await sleep(100 + Math.random() * 1100);
    appendFileSync(WITNESS, `${JSON.stringify(["ended", ...facts])}\n`);
  });
}

const every = "1s";
const overlap = "buffer-all";
const payments = version === 1
  ? schedule("pay", { every, overlap, handler: handler("pay", "pay") })
  : schedule("payments", { every, overlap, handler: handler("charge", "pay"), formerly: "pay" });
const report = version < 3
  ? schedule("report", { every, handler: handler("report", "report"), each: { items: ["berlin", "lyon"] }, retries: 3 })
  : schedule("report", { every, handler: handler("report", "report"), each: { items: ["berlin"] } });
const load = schedule("load", { every, handler: handler("load", "load"), each: { items: TENANTS.split(" ") } });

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
    await new Client({ timeout: "40s" }).declare("billing", [payments, report, load], { version });
    void executor.run({ signals: false });
  }

  async onModuleDestroy(): Promise<void> {
    await executor.stop();
  }
}

const app = await NestFactory.create(AppModule);
await app.enableShutdownHooks().listen(SOCKET);
