import Fastify from "fastify";
import { executor } from "./handlers.mjs";

const { HOST = "localhost", PORT = "3000" } = process.env;
const app = Fastify();
app.get("/ready", (_, reply) => reply.code(executor.isConnected() ? 204 : 503).send());

app.addHook("onClose", () => executor.stop());
for (const signal of ["SIGTERM", "SIGINT"]) process.once(signal, () => void app.close().then(() => process.exit()));
await app.listen({ host: HOST, port: Number(PORT) });
await executor.run({ signals: false });
