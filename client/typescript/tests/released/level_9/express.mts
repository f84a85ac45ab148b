import express from "express";
import { executor } from "./handlers.mjs";

const { HOST = "localhost", PORT = "3000" } = process.env;
const app = express();
app.get("/ready", (_, response) => response.sendStatus(executor.isConnected() ? 204 : 503));

const server = app.listen(Number(PORT), HOST);
await executor.run();
server.close(() => process.exit());
