import { Controller, Get, HttpCode, Module, ServiceUnavailableException } from "@nestjs/common";
import type { OnApplicationBootstrap, OnModuleDestroy } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { executor } from "./handlers.mjs";

const { HOST = "localhost", PORT = "3000" } = process.env;

@Controller()
class Probes {
  @Get("ready")
  @HttpCode(204)
  ready(): void {
    if (!executor.isConnected()) throw new ServiceUnavailableException();
  }
}

@Module({ controllers: [Probes] })
class AppModule implements OnApplicationBootstrap, OnModuleDestroy {
  onApplicationBootstrap(): void {
    void executor.run({ signals: false });
  }

  async onModuleDestroy(): Promise<void> {
    await executor.stop();
  }
}

const app = await NestFactory.create(AppModule);
await app.enableShutdownHooks().listen(PORT, HOST);
