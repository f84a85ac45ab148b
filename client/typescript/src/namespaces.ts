// The namespace of a process.
import { variable } from "./nodes.js";

export const ownNamespace = () => variable("BELFRY_NAMESPACE") ?? "default";
